"""Each common form of PEM gives the same certificates and keys. Any other form is named in an error."""

import subprocess

import pytest
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, pkcs7

from peerd.identity import pem
from tests.support.builders import cas

ONE, TWO = cas.ca("one"), cas.ca("two")
BOTH = pem.write_certificates(ONE.certificate, TWO.certificate)
FORMS = {
    "byte-order mark": b"\xef\xbb\xbf" + BOTH,
    "UTF-16, as Windows' Notepad saves": BOTH.decode().encode("utf-16"),
    "Windows' line ends": BOTH.replace(b"\n", b"\r\n"),
    "old Macs' line ends": BOTH.replace(b"\n", b"\r"),
    "joined without a line end": BOTH.replace(b"END CERTIFICATE-----\n", b"END CERTIFICATE-----"),
    "indented, as copied out of YAML": b"    " + BOTH.replace(b"\n", b"\n    "),
    "with openssl's text": b"subject=CN = one\n\n"
    + BOTH.replace(b"-----\n-----", b"-----\nissuer=CN\n-----"),
    "no line end at the end": BOTH.rstrip(),
}


@pytest.mark.parametrize("form", FORMS)
def test_certificates_in_every_ordinary_form(form):
    assert pem.read_certificates(FORMS[form]) == (ONE.certificate, TWO.certificate)


@pytest.mark.parametrize("save", [PrivateFormat.PKCS8, PrivateFormat.TraditionalOpenSSL])
@pytest.mark.parametrize("use_rsa", [False, True], ids=["ec", "rsa"])
def test_keys_in_every_ordinary_form(save, use_rsa):
    """The test covers PKCS #8, the older forms of Vault and openssl, and text before a key."""
    key = pem.new_key(use_rsa=use_rsa)
    text = key.private_bytes(Encoding.PEM, save, NoEncryption())
    parameters = b"-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n"
    for form in (text, parameters + text, text.decode().encode("utf-16"), text.replace(b"\n", b"\r\n")):
        assert pem.spki(pem.read_key(form)) == pem.spki(key)


@pytest.mark.parametrize("options", [["-aes256"], ["-aes256", "-traditional"]])
def test_an_encrypted_key_is_reported(options):
    text = ONE.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    command = ["openssl", "pkey", *options, "-passout", "pass:secret"]
    encrypted = subprocess.run(command, input=text, capture_output=True, check=True).stdout
    with pytest.raises(pem.PemError, match="encrypted key; store it without a passphrase"):
        pem.read_key(encrypted)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (ONE.certificate.public_bytes(Encoding.DER), r"binary data .*openssl x509 -inform der"),
        (
            pkcs7.serialize_certificates([ONE.certificate], Encoding.PEM),
            r"'PKCS7'.*openssl pkcs7 -print_certs",
        ),
        (pem.write_key(ONE.key), "but a block 'PRIVATE KEY'"),
        (b"hello", "holds no PEM certificate$"),
        (BOTH[:-60], "cut short: found 2 BEGIN and 1 END lines"),
    ],
)
def test_other_files_are_named(content, message):
    with pytest.raises(pem.PemError, match=message):
        pem.read_certificates(content)
