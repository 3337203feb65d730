"""Changes any field of a protobuf message. The fields come from its descriptor, so new ones are covered."""

from google.protobuf.descriptor import FieldDescriptor

_NUMBERS = (0, 1, 2, 80, 100, 15008, 65_536, 1_000_000, 2**31 - 1)


def mutate(message, random, words):
    """Set, add or clear one field. *words* has likely texts by a field's name, and others under ""."""
    fields = list(message.DESCRIPTOR.fields)
    (field,) = random.choices(fields, [len(f.message_type.fields) if f.message_type else 2 for f in fields])
    old = getattr(message, field.name)
    texts = words.get(field.name if random.random() < 0.8 else "", words[""])
    if random.random() < 0.05:
        message.ClearField(field.name)
    elif field.message_type and field.message_type.GetOptions().map_entry:
        key, value = random.choice(texts), field.message_type.fields_by_name["value"]
        if value.message_type:
            mutate(old[key], random, words)
        else:
            old[key] = _value(value, random, texts)
    elif field.message_type and hasattr(old, "add"):
        mutate(random.choice(old) if old and random.random() < 0.7 else old.add(), random, words)
    elif field.message_type:
        mutate(old, random, words)
    elif hasattr(old, "append"):
        old.append(_value(field, random, texts))
    else:
        setattr(message, field.name, _value(field, random, texts))


def _value(field, random, texts):
    match field.type:
        case FieldDescriptor.TYPE_STRING:
            return random.choice(texts)
        case FieldDescriptor.TYPE_BYTES:
            return random.randbytes(random.choice((0, 4, 16)))
        case FieldDescriptor.TYPE_BOOL:
            return random.random() < 0.8
        case FieldDescriptor.TYPE_ENUM:
            return random.randrange(4)
    return random.choice(_NUMBERS)
