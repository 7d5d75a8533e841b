//! The names of the roles.

use proto::v1::Role;

const ROLES: [(Role, &str); 8] = [
    (Role::User, "user"),
    (Role::Reception, "reception"),
    (Role::Administrator, "administrator"),
    (Role::Operator, "operator"),
    (Role::Screen, "screen"),
    (Role::Scim, "scim"),
    (Role::Usage, "usage"),
    (Role::Pbx, "pbx"),
];

pub fn role_name(role: Role) -> &'static str {
    ROLES.iter().find(|(known, _)| *known == role).map_or("user", |(_, name)| name)
}

pub fn role_of(typed: &str) -> Option<Role> {
    match &*typed.trim().to_lowercase() {
        "" => Some(Role::User),
        "admin" => Some(Role::Administrator),
        "receptionist" => Some(Role::Reception),
        name => ROLES.iter().find(|(_, known)| *known == name).map(|(role, _)| *role),
    }
}
