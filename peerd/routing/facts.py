"""What each step of routing may read, apart from the results of earlier steps."""

from peerd.derive.attachments.ingresses import Ingresses
from peerd.derive.differences.pod_rules import PodPolicies
from peerd.derive.exports.given_workloads import GivenWorkloads
from peerd.derive.exports.summaries import Summaries
from peerd.derive.hop.targets import HopUpstreams
from peerd.derive.incremental.engine import Engine
from peerd.derive.network.outbound import OutboundDrops
from peerd.routing.steering_policies import SteeringPolicies


class RoutingFacts:
    """Our exports, the local hop, the steering annotations, and the policies that concern calls to peers."""

    def __init__(
        self, engine: Engine, given: GivenWorkloads, exports: Summaries, hop: HopUpstreams, pods: PodPolicies
    ) -> None:
        names = given.global_services
        self.exports, self.hop, self.pod_policies, self.ends = exports, hop, pods, pods.closed.ends
        self.for_machines = given.endpoints.outside.services(engine, names.wire, exports.table)
        self.steering = SteeringPolicies(engine, given)
        self.ingresses = Ingresses(engine, given, names.traffic)
        self.outbound = OutboundDrops(
            engine, given, self.ends, exports=exports, hop=hop, ingresses=self.ingresses
        )
