"""Checks the guarantee "Kept": what a peerd keeps on its disk, and what it reports if the disk fails.

The checks note each record that the import journal promises to keep, and look for that record when the next
process starts. They also verify that global names keep their addresses across crashes.
"""

from ipaddress import ip_address

from peerd.derive.addresses import GLOBAL_POOL, POOLS
from peerd.model.address import Service
from peerd.model.resource import ADDRESS
from tests.simulation.checks import Checks, forget, watch_calls
from tests.simulation.guarantees import KEPT

EVENTS = {
    "imports": "imports_not_kept",
    "allocations": "allocations_not_recorded",
    "takeovers": "allocations_not_recorded",
}
"""for each file, the event that peerd logs if it cannot write the file"""

_LOGGED_WITHIN = 3.0  # seconds


class DiskChecks(Checks):
    def __init__(self, *run):
        super().__init__(*run)
        self._generation = {}  # the generation of each replica's disk
        self._records = {}  # by replica: when each record was written, and its value
        self._logged = {}  # by replica and event
        self._addresses = {}  # by replica and disk

    # -- imports -----------------------------------------------------------------------------------------

    def watch(self, replica, peerd, guard):
        name, now = replica.name, replica.loop.time
        if self._generation.get(name) != replica.disk.generation:
            self._generation[name] = replica.disk.generation
            self._records.pop(name, None)
        guard(self._addresses_read, replica, peerd)
        forget(name, self._logged)
        records = self._records.setdefault(name, {})
        log = peerd.federation._journal._log
        load = log.load

        def see_load():
            groups = load()
            guard(self._loaded, replica, groups)
            return groups

        def see_put(group, name, value, *, replaces):
            records[group, name] = now(), value

        def see_delete(group, name):
            records[group, name] = now(), None

        def see_forget(group, _held):
            records.update({key: (now(), None) for key in records if key[0] == group})

        log.load = see_load
        watch_calls(log, "put", see_put)
        watch_calls(log, "delete", see_delete)
        watch_calls(log, "forget", see_forget)

    def _loaded(self, replica, groups):
        records, now = self._records[replica.name], replica.loop.time()
        for (group, name), (at, value) in records.items():
            if at <= replica.written_until:
                problem = f"{replica.name} lost record {name!r} of {group}, written {now - at:.0f} s ago"
                self.check(KEPT, groups.get(group, {}).get(name) == value, problem)
        before = dict(records)
        records.clear()
        for group, names in groups.items():
            for name, value in names.items():
                at, known = before.get((group, name), (now, None))
                records[group, name] = (at if known == value else now), value

    # -- addresses ---------------------------------------------------------------------------------------

    def after(self, client, response):
        replica = self.replicas.get(client.at)
        if response.type_url != ADDRESS or replica is None:
            return
        if replica.peerd is None or client.opened_at < replica.started:
            return  # this response came from a process that has ended
        known = self._addresses.setdefault((replica.name, replica.disk.generation), {})
        for each in response.resources:
            record = client.addresses[each.name]
            for place in record.addresses if isinstance(record, Service) else ():
                if len(place.address) == 4 and ip_address(place.address) in POOLS[GLOBAL_POOL].ipv4:
                    same = known.setdefault(record.hostname, place.address) == place.address
                    problem = f"{replica.name} changed the address of {record.hostname}"
                    self.check(KEPT, same, problem)

    def _addresses_read(self, replica, peerd):
        """Check that a new process has restored every address that clients have received."""
        allocations = peerd._allocator._allocations._entries
        for host, address in self._addresses.get((replica.name, replica.disk.generation), {}).items():
            if replica.set_back and host not in allocations:
                continue  # a freed address may have expired before the clock was set back
            kept = host in allocations and allocations[host].ipv4 == address
            self.check(KEPT, kept, f"{replica.name} lost the address of {host} after sending it to clients")

    # -- reports of trouble ------------------------------------------------------------------------------

    def expects_error(self, process, event):
        """Return whether a failing disk explains an error that was logged."""
        replica = next((each for each in self.replicas.values() if each.process is process), None)
        files = [file for file, logged in EVENTS.items() if logged == event]
        if replica is None or not files:
            return False
        disk, now = replica.disk, replica.loop.time()
        if all(now - disk.failed.get(file, float("-inf")) > _LOGGED_WITHIN + disk.slow for file in files):
            return False
        before, self._logged[replica.name, event] = self._logged.get((replica.name, event)), now
        news = before is None or any(disk.flushed.get(file, -1.0) > before for file in files)
        problem = f"{replica.name} logged {event} twice without a successful write in between"
        self.check(KEPT, news, problem)
        self.history.note(replica.name, event)
        return True

    def look(self, now):
        for replica in self.replicas.values():
            disk = replica.disk
            if not disk.failed or not replica.running or now - replica.disturbed_at < _LOGGED_WITHIN:
                continue
            for file, event in EVENTS.items():
                failed = disk.failed.get(file, -1.0)
                if failed <= replica.started or now - failed <= _LOGGED_WITHIN + disk.slow:
                    continue
                logged = self._logged.get((replica.name, event), -1.0)
                # Only the import journal must log each new failure. For the other files, a flush may have
                # failed even if the write succeeded.
                again = file == "imports" and logged < disk.flushed.get(file, -1.0) < failed
                fine = logged >= replica.started and not again
                self.check(KEPT, fine, f"{replica.name} did not log that it could not write its {file}")
