"""Users and roles, with the least permissions that the manual gives each client."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from ..gateway import Json, prefix_range
from .record import FILES, LOCK

Permissions = dict[str, str]
READ, WRITE, BOTH = "READ", "WRITE", "READWRITE"
# docs/reference/access.md
SUBSCRIBER = {"martlet/rollouts/": READ, "martlet/rollouts/refusals/": WRITE, "martlet/instances/": WRITE}
# docs/guides/hot-reload.md, leases.md and locks.md
KVCTL_ROLES: dict[str, Permissions] = {
    "shop": {"/shop/": READ, "martlet/apps/shop/": BOTH, "/services/shop/": BOTH} | SUBSCRIBER,
    "files": {FILES: READ} | SUBSCRIBER,
    "worker": {"/services/worker/": BOTH},
    "job": {f"{LOCK}/": BOTH},
}


def agent_role(node: str) -> Permissions:
    """From docs/guides/consul.md."""
    return SUBSCRIBER | {
        "/services/": BOTH, "site/": BOTH, "martlet/consul/flags/site/": BOTH, f"/agents/{node}/": READ,
        "unit/": READ}


@dataclass
class User:
    password: str
    role: str
    has_role: bool = True


@dataclass
class Access:
    is_enabled: bool = False
    users: dict[str, User] = field(default_factory=dict)
    roles: dict[str, Permissions] = field(default_factory=dict)

    def user_of(self, role: str) -> str:
        """The newest one."""
        return [name for name, user in self.users.items() if user.role == role][-1]

    def requests_since(self, old: "Access") -> Iterator[tuple[str, Json]]:
        """What a store that has `old` needs. Roles only gain permissions."""
        for role, permissions in self.roles.items():
            if role not in old.roles:
                yield "auth/role/add", {"name": role}
            for prefix, kind in permissions.items():
                if prefix not in old.roles.get(role, {}):
                    yield "auth/role/grant", {"name": role, "perm": prefix_range(prefix) | {"permType": kind}}
        for name, user in self.users.items():
            before = old.users.get(name)
            if not before or before.password != user.password:
                yield "auth/user/changepw" if before else "auth/user/add", {"name": name, "password": user.password}
            had_role = before is not None and before.has_role
            if user.has_role and not had_role:
                yield "auth/user/grant", {"user": name, "role": user.role}
            elif had_role and not user.has_role:
                yield "auth/user/revoke", {"name": name, "role": user.role}
        for name in sorted(old.users.keys() - self.users.keys()):
            yield "auth/user/delete", {"name": name}
        if self.is_enabled and not old.is_enabled:
            yield "auth/enable", {}
