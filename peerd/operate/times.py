"""Times and durations as people read them."""

import datetime as dt

_UNITS = ((86_400, "d", 3600, "h"), (3600, "h", 60, "m"), (60, "m", 1, "s"))


def seconds_of(time: object) -> float:
    """Convert an RFC 3339 time to Unix seconds; 0 if *time* is empty or None."""
    return dt.datetime.fromisoformat(str(time)).timestamp() if time else 0.0


def age(seconds: float) -> str:
    """Return a duration as kubectl writes it, in one or two units."""
    whole = max(0, round(seconds))
    for size, unit, smaller, small_unit in _UNITS:
        if whole >= size:
            rest = whole % size // smaller
            return f"{whole // size}{unit}{rest}{small_unit}" if rest else f"{whole // size}{unit}"
    return f"{whole}s"


def moment(seconds: float, now: float) -> str:
    """Format a time in the local time zone. Include the date unless it is today."""
    then, today = (dt.datetime.fromtimestamp(each).astimezone() for each in (seconds, now))
    return then.strftime("%H:%M" if then.date() == today.date() else "%Y-%m-%d %H:%M")
