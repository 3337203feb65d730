"""Holds each packet of netfilter's queue 0 for the seconds in its argument. Not every kernel has netem."""

import select
import socket
import struct
import sys
import time
from collections import deque

NETFILTER, PACKET, VERDICT, CONFIGURE = 12, 0x300, 0x301, 0x302  # linux/netfilter/nfnetlink_queue.h
queue = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETFILTER)


def send(kind, attribute, value):
    body = struct.pack("=4xHH", 4 + len(value), attribute) + value
    queue.send(struct.pack("=IHH8x", 16 + len(body), kind, 1) + body)


send(CONFIGURE, 1, struct.pack("!B3x", 1))  # bind to the queue
send(CONFIGURE, 2, struct.pack("!IB3x", 0, 1))  # get the packets' numbers, and not their content
held = deque()
while True:
    if select.select([queue], [], [], max(0, held[0][0] - time.monotonic()) if held else None)[0]:
        message = queue.recv(4096)
        if struct.unpack_from("=4xH", message) == (PACKET,):
            held.append((time.monotonic() + float(sys.argv[1]), message[24:28]))
    while held and held[0][0] <= time.monotonic():
        send(VERDICT, 2, struct.pack("!I", 1) + held.popleft()[1])  # accept
