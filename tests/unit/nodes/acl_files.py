"""Account files in the format of RocketMQ 4.9."""

from pathlib import Path

FILE = """
globalWhiteRemoteAddresses:
  - 10.10.103.*
accounts:
  - accessKey: RocketMQ
    secretKey: 012345678
    whiteRemoteAddress:
    admin: false
    defaultTopicPerm: DENY
    defaultGroupPerm: SUB
    topicPerms:
      - T=PUB|SUB
      - read=SUB
      - write=PUB
    groupPerms:
      - closed=DENY
  - accessKey: operator
    secretKey: "12345678"
    whiteRemoteAddress: 192.168.1.*
    admin: true
"""


def home(folder: Path, text: str = FILE) -> str:
    (folder / "conf").mkdir(exist_ok=True)
    (folder / "conf" / "plain_acl.yml").write_text(text)
    return str(folder)
