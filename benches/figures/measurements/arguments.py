"""Command-line arguments that several measurements have."""

import argparse
import os


def program(text: str) -> str:
    """The absolute path of an executable that the command line names."""
    if not os.path.isfile(text) or not os.access(text, os.X_OK):
        raise argparse.ArgumentTypeError(f"{text} is not an executable file")
    return os.path.abspath(text)


def count(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is less than 1")
    return int(text)


def add_caudal(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("caudal", type=program, help="the binary to measure")


def add_count(parser: argparse.ArgumentParser, flag: str, default: int, meaning: str) -> None:
    parser.add_argument(flag, type=count, default=default, metavar="N", help=f"{meaning} (default: {default})")
