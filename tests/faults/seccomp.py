"""Runs a command for which some system calls fail. Needs libseccomp.

usage: seccomp.py ERRNO CALL[,CALL…] COMMAND…
"""

import ctypes
import errno
import mmap
import os
import socket
import struct
import sys

# From <seccomp.h>.
ALLOW = 0x7FFF0000
FAIL = 0x00050000
MASKED_EQUAL = 7
ALL_BITS = 0xFFFFFFFF

# Calls that fail only with a certain argument: the system call, the argument's position, a mask and the value.
VARIANTS = {
    "AF_INET6": ("socket", 0, ALL_BITS, socket.AF_INET6),
    "FS_IOC_GETFLAGS": ("ioctl", 1, ALL_BITS, 0x80086601),
    "MADV_POPULATE_READ": ("madvise", 2, ALL_BITS, 22),
    "MAP_SHARED": ("mmap", 3, mmap.MAP_SHARED, mmap.MAP_SHARED),
    "MSG_MORE": ("sendmsg", 2, socket.MSG_MORE, socket.MSG_MORE),
    "O_DIRECT": ("openat", 2, os.O_DIRECT, os.O_DIRECT),
    "O_DIRECT_OPEN": ("open", 1, os.O_DIRECT, os.O_DIRECT),
    "SEEK_DATA": ("lseek", 2, ALL_BITS, os.SEEK_DATA),
    "TCP_INFO": ("getsockopt", 2, ALL_BITS, socket.TCP_INFO),
    "TCP_USER_TIMEOUT": ("setsockopt", 2, ALL_BITS, socket.TCP_USER_TIMEOUT),
}


def without(error: str, calls: str) -> list[str]:
    """The prefix of a command."""
    return [sys.executable, __file__, error, calls]


def deny(error: int, calls: list[str]) -> None:
    library = ctypes.CDLL("libseccomp.so.2")
    library.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(library.seccomp_init(ALLOW))
    for call in calls:
        name, position, mask, value = VARIANTS.get(call, (call, 0, 0, 0))
        number = library.seccomp_syscall_resolve_name(name.encode())
        condition = struct.pack("IIQQ", position, MASKED_EQUAL, mask, value)
        if number == -1 or library.seccomp_rule_add_array(context, FAIL | error, number, int(mask != 0), condition) != 0:
            sys.exit(f"cannot deny {call}")
    if library.seccomp_load(context) != 0:
        sys.exit("cannot install the seccomp filter")


if __name__ == "__main__":
    deny(getattr(errno, sys.argv[1]), sys.argv[2].split(","))
    os.execvp(sys.argv[3], sys.argv[3:])
