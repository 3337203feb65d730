"""A real istiod, and our model of it, give the recorded answers for what peerd derives from shapes.py."""

import re
from collections import defaultdict
from contextlib import ExitStack
from fractions import Fraction
from pathlib import Path

import pytest
import yaml

from tests.conformance.addon.shapes import MESH, PEERS, steps
from tests.support.builders.drafts import EAST
from tests.support.oracles.istiod_model.envoys import Envoys
from tests.support.oracles.through_istiod import sent_by_istiod
from tests.support.rigs.addon import FLAGS, remote_clusters
from tests.support.rigs.bare_istiod import ServedMirrors, callers, needs_istiod
from tests.support.rigs.bare_istiod.callers import ZTUNNEL, Answer, AskedIstiod, Question, used
from tests.support.rigs.clusters import put
from tests.support.rigs.drafted import Stored

RECORDED = Path(__file__).with_name("recorded.yaml")
HEADER = """\
# What a real istiod answered; conftest.py says how to record it. Later steps list only the changes.
# A line has a name, a port and callers. Then, for each gateway or Pod: its share, the protocol, the accepted
# accounts unless all are, and what metrics say of a peer's Pod. Envoy's priorities are left out.
"""
SITES = {str(site.number): site.name for site in (EAST, *PEERS)}


def described(question, answer):
    paths, texts = used(answer.paths, question.caller), []
    best = [path for path in paths if question.caller != ZTUNNEL or not path.priority]
    for path in sorted(best):
        place = re.sub(
            r"^(?:198\.51\.100\.(\d)\b|10\.(\d)\.\d+)", lambda m: SITES[m[1] or m[2]], path.address
        )
        accounts = ",".join(sorted(path.identities - {"spiffe://corp.example/*"}))
        accounts = accounts.replace("spiffe://corp.example/ns/", "").replace("/sa/", "/")
        namespace = question.host.split(".")[1]
        details = path.details if namespace in {"metrics", "new-version"} and "next" in place else ""
        share = Fraction(path.weight) / sum(other.weight for other in best)
        text = f"{place} {share} {path.way} {accounts.replace(f'{namespace}/', '')} {details}"
        texts.append(" ".join(text.split()))
    return " + ".join(texts) or "nowhere"


def lines(answers):
    return {question: described(question, answer) for question, answer in answers.items()}


def read():
    recorded = {}
    for step, changes in yaml.load(RECORDED.read_text(), yaml.CSafeLoader).items():
        answers = dict(next(iter(recorded.values()), {}))
        for key, text in changes.items():
            name, port, *kinds = key.split()
            host = name if name.endswith(".internal") else f"{name}.svc.cluster.local"
            answers |= {Question(host, int(port), "", caller): text for caller in kinds}
        recorded[step] = {question: text for question, text in answers.items() if text}
    return recorded


def write(recorded):
    tree, first = {}, {}
    for step, answers in recorded.items():
        groups = defaultdict(list)
        for question in sorted({*first, *answers}, key=lambda asked: (asked.host.split(".")[1], asked)):
            if (text := answers.get(question)) != first.get(question):
                name = question.host.removesuffix(".svc.cluster.local")
                groups[f"{name} {question.port}", text].append(question.caller)
        tree[step] = {" ".join((name, *kinds)): text for (name, text), kinds in groups.items()}
        first = first or answers
    RECORDED.write_text(HEADER + yaml.safe_dump(tree, sort_keys=False, width=1000))


@needs_istiod
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("has_network_label", [True, False])
def test_a_real_istiod_gives_the_recorded_answers(new_api_server, tmp_path, pytestconfig, has_network_label):
    api, is_recording, seen = new_api_server(), pytestconfig.getoption("--record", default=False), {}
    stored, istiod = Stored(api), AskedIstiod(api, tmp_path, mesh=MESH)
    with ServedMirrors({}) as mirrors, ExitStack() as stack:
        for step, drafts, trees, mirrored in steps(has_network_label=has_network_label):
            mirrors.show(mirrored)
            stored.show([*trees, mirrors.secret()])
            if not seen:
                stack.enter_context(istiod)
            seen[step] = lines(istiod.settled(drafts))
            if is_recording and has_network_label:
                write(seen)
            assert seen[step] == read()[step], step


def modelled(question, text):
    """Of Envoys, the model knows only addresses and shares."""
    return [path.split()[: 4 if question.caller == ZTUNNEL else 2] for path in text.split(" + ")]


def test_the_model_gives_the_recorded_answers():
    recorded = read()
    for step, drafts, trees, mirrored in steps():
        objects, remotes = [put(tree["kind"], tree).object for tree in trees], remote_clusters(mirrored)
        records = sent_by_istiod(objects, {}, EAST.name, FLAGS, remotes=remotes)
        answers = callers.about(drafts, dict(callers.of_ztunnels(records.values())))
        envoys = Envoys(objects, remotes)
        for asked in recorded[step]:
            if asked.caller != ZTUNNEL:
                weights = envoys.endpoints(records, asked.host, asked.port, asked.caller)
                answers[asked] = Answer(tuple(callers.Path(*to, "", frozenset()) for to in weights.items()))
        ours, real = (
            {q: modelled(q, text) for q, text in side.items()} for side in (lines(answers), recorded[step])
        )
        assert ours == real, step
