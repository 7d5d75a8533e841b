//! The call rules of a user. `call_rules` reads them, and derives their schema.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};

use super::SchemaOrName;

/// The rules are passed on as they are stored, because a manager of another release may know other fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CallRulesDocument {
    #[serde(flatten)]
    pub rules: Map<String, Value>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

described_by!(CallRulesDocument, call_rules::CallRulesFields, with_warning);

fn with_warning(mut schema: SchemaOrName) -> SchemaOrName {
    let about =
        "In the answer to a PUT: why parts of the rules probably have no effect. Ignored in a request.";
    if let RefOr::T(Schema::Object(rules)) = &mut schema {
        let warning = ObjectBuilder::new().schema_type(Type::String).description(Some(about));
        rules.properties.insert("warning".into(), warning.into());
    }
    schema
}
