"""TLS and a login for caudal_client.py, from a profile or the environment. Profiles need Python 3.11; docs/reference/cli.md has the keys."""

import base64
import hashlib
import json
import os
import socket
import ssl
from pathlib import Path

import grpc

KEYS = "authority authority_file user password password_file token_file certificate_file certificate_key_file".split()
HANDSHAKE_S = 3


class NotTrusted(Exception):
    """The broker is not the one that the settings describe. No credentials were sent to it."""


def read_text(path: str | Path) -> str:
    """A file in UTF-8 or UTF-16, without its last line end."""
    data = Path(path).read_bytes()
    return data.decode(json.detect_encoding(data)).rstrip("\r\n")


def der_fields(sequence: bytes) -> list[bytes]:
    """The elements of a DER sequence, each with its header."""

    def content(at: int) -> tuple[int, int]:
        length, start = sequence[at + 1], at + 2
        # With a long tag or an open length, OpenSSL could find other fields than this function does.
        if sequence[at] & 0x1F == 0x1F or length == 0x80:
            raise NotTrusted("the broker's certificate is not in DER")
        if length > 0x80:
            start += length - 0x80
            length = int.from_bytes(sequence[at + 2 : start], "big")
        return start, start + length

    (at, end), fields = content(0), []
    while at < end:
        fields.append(sequence[at : content(at)[1]])
        at = content(at)[1]
    return fields


def key_hash(pem: str) -> str:
    """The hash of a certificate's public key, as `caudal security authority` prints it."""
    fields = der_fields(der_fields(ssl.PEM_cert_to_DER_cert(pem))[0])
    has_version = fields[0][0] == 0xA0
    return "sha256:" + hashlib.sha256(fields[6 if has_version else 5]).hexdigest()


def handshake(address: str, context: ssl.SSLContext) -> list[str]:
    """The certificates that a broker shows, as PEM; none if it cannot be reached. Nothing is sent over this connection."""
    host, port = address.rsplit(":", 1)
    host = host.strip("[]")
    try:
        with socket.create_connection((host, int(port)), HANDSHAKE_S) as plain:
            with context.wrap_socket(plain, server_hostname=host) as tls:
                return [one.public_bytes() for one in tls._sslobj.get_unverified_chain()]  # public from Python 3.13
    except ssl.SSLCertVerificationError as error:
        raise NotTrusted(f"{address}: {error.verify_message}; check `authority` or `authority_file`") from None
    except OSError as error:
        if getattr(error, "reason", None) in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
            raise NotTrusted(f"{address} answers without TLS: give that broker the cluster key") from None
        return []


class Login:
    """The profile of this name, or else that of CAUDAL_PROFILE, or else CAUDAL_USER, CAUDAL_PASSWORD and the like.

    The password or token is read for each call, certificates for each channel. Without any setting there is no TLS.
    """

    def __init__(self, profile: str | None = None):
        self.profile = profile or os.environ.get("CAUDAL_PROFILE")
        self.authorities: dict[str, str] = {}  # certificates by hash
        settings = self.settings()
        self.brokers = [address.strip() for address in settings.get("brokers", "127.0.0.1:7171").split(",")]
        self.uses_tls = any(key in settings for key in KEYS)
        self.headers()  # a wrong setting fails here, and not within a call

    def settings(self) -> dict[str, str]:
        if not self.profile:
            return {key: value for key in ["brokers", *KEYS] if (value := os.environ.get(f"CAUDAL_{key.upper()}"))}
        import tomllib

        file = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "caudal" / "config.toml"
        section = tomllib.loads(read_text(file)).get("profile", {}).get(self.profile)
        if section is None:
            raise ValueError(f"{file} has no [profile.{self.profile}]")
        if unknown := section.keys() - {"brokers", "timeout", *KEYS}:
            raise ValueError(f"{file}: this client does not know {', '.join(sorted(unknown))}")
        return {key: str(file.parent / value) if key.endswith("_file") else value for key, value in section.items()}

    def headers(self) -> list[tuple[str, str]]:
        settings = self.settings()
        if "token_file" in settings:
            return [("authorization", "Bearer " + read_text(settings["token_file"]).strip())]
        user = settings.get("user")
        password = read_text(settings["password_file"]) if "password_file" in settings else settings.get("password")
        if bool(user) != bool(password):
            raise ValueError("set `user` together with `password` or `password_file`")
        return [("authorization", "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode())] if user else []

    def roots(self, address: str, settings: dict[str, str]) -> str | None:
        """The certificates to trust; None for the public authorities. grpcio cannot trust a hash, so the broker supplies one."""
        if "authority_file" in settings:
            if roots := read_text(settings["authority_file"]):
                return roots
            raise ValueError(f"{settings['authority_file']} is empty")
        hashes = [one.strip() for one in settings.get("authority", "system").split(",")]
        if hashes == ["system"]:
            return None
        unverified = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        unverified.check_hostname, unverified.verify_mode = False, ssl.CERT_NONE
        for pem in handshake(address, unverified)[-1:]:
            if key_hash(pem) not in hashes:
                raise NotTrusted(f"{address} shows the authority {key_hash(pem)}, and `authority` does not list it")
            self.authorities[key_hash(pem)] = pem
        if roots := "".join(self.authorities.get(one, "") for one in hashes):
            return roots
        raise ConnectionError(f"{address} does not answer a TLS handshake")

    def credentials(self, address: str) -> grpc.ChannelCredentials:
        settings = self.settings()
        roots = self.roots(address, settings)
        # grpcio verifies the broker too, but reports a failure as an outage, which would be retried.
        handshake(address, ssl.create_default_context(cadata=roots))
        chain = key = None
        if file := settings.get("certificate_file"):
            chain, key = (read_text(path).encode() for path in (file, settings.get("certificate_key_file", file)))
        return grpc.composite_channel_credentials(
            grpc.ssl_channel_credentials(roots and roots.encode(), key, chain),
            grpc.metadata_call_credentials(lambda _, answer: answer(self.headers(), None)),
        )
