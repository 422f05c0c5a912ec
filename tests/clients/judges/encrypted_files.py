"""Decrypts every file of a backup location with Tink, and encrypts it again under a second key.

The arguments are the location, its key, and the second key.
"""

import hmac
import io
import sys
from pathlib import Path

import tink
from tink import secret_key_access, streaming_aead
from tink.proto import aes_gcm_hkdf_streaming_pb2, tink_pb2

MAGIC = b"slipring-encrypted 1\n"
MARKERS = ["slipring-backups", "slipring-encrypted"]

location, old_key, new_key = Path(sys.argv[1]), bytes.fromhex(sys.argv[2]), bytes.fromhex(sys.argv[3])
streaming_aead.register()


class Output(io.BytesIO):
    def close(self):
        """Tink closes its destination, whose bytes are still needed."""


def preamble(key):
    return MAGIC + hmac.digest(key, b"slipring backup key id", "sha256")[:8]


def cipher(key):
    template = streaming_aead.streaming_aead_key_templates.AES256_GCM_HKDF_4KB
    parameters = aes_gcm_hkdf_streaming_pb2.AesGcmHkdfStreamingKeyFormat.FromString(template.value).params
    value = aes_gcm_hkdf_streaming_pb2.AesGcmHkdfStreamingKey(params=parameters, key_value=key).SerializeToString()
    data = tink_pb2.KeyData(type_url=template.type_url, value=value, key_material_type=tink_pb2.KeyData.SYMMETRIC)
    entry = tink_pb2.Keyset.Key(key_data=data, status=tink_pb2.ENABLED, key_id=1, output_prefix_type=tink_pb2.RAW)
    keyset = tink_pb2.Keyset(primary_key_id=1, key=[entry]).SerializeToString()
    return tink.proto_keyset_format.parse(keyset, secret_key_access.TOKEN).primitive(streaming_aead.StreamingAead)


files = [path for path in location.rglob("*") if path.is_file() and path.name not in MARKERS]
assert {".backup", ".pack", ".changes"} <= {path.suffix for path in files}, files
assert any(path.stat().st_size > 3 * 4096 for path in files)
for path in files:
    stored, associated = path.read_bytes(), path.relative_to(location).as_posix().encode()
    assert stored.startswith(preamble(old_key)), path
    with cipher(old_key).new_decrypting_stream(io.BytesIO(stored[len(preamble(old_key)) :]), associated) as stream:
        plain = stream.read()
    output = Output()
    with cipher(new_key).new_encrypting_stream(output, associated) as stream:
        stream.write(plain)
    path.write_bytes(preamble(new_key) + output.getvalue())
