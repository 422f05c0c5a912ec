//! Writes a request of the DynamoDB API as a program for boto3, the JavaScript SDK or the AWS CLI.
//!
//! Names and values appear only inside string literals. A JSON string is a valid literal in both
//! Python and JavaScript.

use serde_json::{Value, json};
use slipring_admin::words::quoted;
use slipring_item::{Item, item_to_dynamodb_json};

/// A list or a map stays on one line if it is no longer than this.
const LINE_BYTES_MAX: usize = 60;

pub(crate) struct Endpoint {
    pub(crate) url: String,
    /// If so, the SDK finds the key in its usual places. Otherwise any key will do.
    pub(crate) needs_key: bool,
}

pub(crate) struct ApiRequest {
    pub(crate) operation: &'static str,
    pub(crate) parameters: Value,
}

impl ApiRequest {
    pub(crate) fn list_tables() -> Self {
        Self { operation: "ListTables", parameters: json!({}) }
    }

    pub(crate) fn get_item(table: &str, key: &Item) -> Self {
        Self { operation: "GetItem", parameters: json!({"TableName": table, "Key": item_to_dynamodb_json(key)}) }
    }

    pub(crate) fn select(statement: &str) -> Self {
        Self { operation: "ExecuteStatement", parameters: json!({"Statement": statement}) }
    }

    /// Returns the fields of the reply and of the request that lead to the next page.
    fn paging(&self) -> Option<[&'static str; 2]> {
        match self.operation {
            "Query" | "Scan" => Some(["LastEvaluatedKey", "ExclusiveStartKey"]),
            "ExecuteStatement" => Some(["NextToken"; 2]),
            _ => None,
        }
    }

    /// Returns the field of the reply that a request without pages is made for.
    fn result(&self) -> &'static str {
        if self.operation == "GetItem" { "Item" } else { "TableNames" }
    }

    /// Returns `get_item` or `get-item` for `GetItem`.
    fn name_with(&self, separator: char) -> String {
        let mut name = String::new();
        for letter in self.operation.chars() {
            if letter.is_ascii_uppercase() && !name.is_empty() {
                name.push(separator);
            }
            name.push(letter.to_ascii_lowercase());
        }
        name
    }

    fn has_parameters(&self) -> bool {
        self.parameters != json!({})
    }

    pub(crate) fn python(&self, endpoint: &Endpoint) -> String {
        let request = Language::Python.literal(&self.parameters, 0, false);
        let (url, method) = (json!(endpoint.url), self.name_with('_'));
        let mut code = String::from(if request.contains("base64.") { "import base64\n" } else { "" });
        code += &format!(
            "import boto3\n\nclient = boto3.client(\n    \"dynamodb\", region_name=\"local\",\n    endpoint_url={url},\n"
        );
        if !endpoint.needs_key {
            code += "    aws_access_key_id=\"any\", aws_secret_access_key=\"any\",\n";
        }
        code += ")\n";
        if self.has_parameters() {
            code += &format!("request = {request}\n");
        }
        let call = format!("client.{method}({})", if self.has_parameters() { "**request" } else { "" });
        let Some([last, start]) = self.paging() else {
            return format!("{code}print({call}.get(\"{}\"))\n", self.result());
        };
        format!(
            r#"{code}while True:
    reply = {call}
    for item in reply["Items"]:
        print(item)
    if "{last}" not in reply:
        break
    request["{start}"] = reply["{last}"]
"#
        )
    }

    pub(crate) fn javascript(&self, endpoint: &Endpoint) -> String {
        let (url, command) = (json!(endpoint.url), format!("{}Command", self.operation));
        let mut code = format!("import {{ DynamoDBClient, {command} }} from \"@aws-sdk/client-dynamodb\";\n\n");
        code += &format!("const client = new DynamoDBClient({{\n  region: \"local\",\n  endpoint: {url},\n");
        if !endpoint.needs_key {
            code += "  credentials: { accessKeyId: \"any\", secretAccessKey: \"any\" },\n";
        }
        code += &format!("}});\nconst request = {};\n", Language::JavaScript.literal(&self.parameters, 0, false));
        let call = format!("const reply = await client.send(new {command}(request));");
        let Some([last, start]) = self.paging() else {
            return format!("{code}{call}\nconsole.log(JSON.stringify(reply.{}));\n", self.result());
        };
        format!(
            "{code}do {{
  {call}
  for (const item of reply.Items) console.log(JSON.stringify(item));
  request.{start} = reply.{last};
}} while (request.{start});
"
        )
    }

    pub(crate) fn shell(&self, endpoint: &Endpoint) -> String {
        let mut code = String::new();
        if !endpoint.needs_key {
            code += "AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any \\\n";
        }
        code += &format!(
            "aws dynamodb {} --region local \\\n  --endpoint-url {}",
            self.name_with('-'),
            quoted(&endpoint.url)
        );
        if self.has_parameters() {
            code += &format!(" \\\n  --cli-input-json {}", quoted(&Language::Json.literal(&self.parameters, 1, false)));
        }
        code + "\n"
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Language {
    Python,
    JavaScript,
    Json,
}

impl Language {
    /// A string `is_binary` directly under the type `B` or `BS`. An attribute of that name has a
    /// map as its value instead.
    fn literal(self, value: &Value, depth: usize, is_binary: bool) -> String {
        match (value, self) {
            (Value::String(_), Self::Python) if is_binary => format!("base64.b64decode({value})"),
            (Value::String(_), Self::JavaScript) if is_binary => format!("Buffer.from({value}, \"base64\")"),
            (Value::Bool(true), Self::Python) => "True".to_owned(),
            (Value::Bool(false), Self::Python) => "False".to_owned(),
            (Value::Array(values), _) => {
                let parts = values.iter().map(|value| self.literal(value, depth + 1, is_binary));
                self.enclosed(['[', ']'], &Vec::from_iter(parts), depth)
            }
            (Value::Object(fields), _) => {
                let field = |(name, value): (&String, &Value)| {
                    format!("{}: {}", self.key(name), self.literal(value, depth + 1, name == "B" || name == "BS"))
                };
                // Readers look for the table first.
                let (first, rest): (Vec<_>, Vec<_>) = fields.iter().partition(|(name, _)| *name == "TableName");
                self.enclosed(['{', '}'], &Vec::from_iter(first.into_iter().chain(rest).map(field)), depth)
            }
            _ => value.to_string(),
        }
    }

    fn key(self, name: &str) -> String {
        // Without the brackets, this key would set the object's prototype.
        if self == Self::JavaScript && name == "__proto__" {
            format!("[{}]", json!(name))
        } else {
            json!(name).to_string()
        }
    }

    fn enclosed(self, [open, close]: [char; 2], parts: &[String], depth: usize) -> String {
        let line = parts.join(", ");
        if line.len() <= LINE_BYTES_MAX {
            return format!("{open}{line}{close}");
        }
        let step = if self == Self::Python { "    " } else { "  " };
        let (outer, inner) = (step.repeat(depth), step.repeat(depth + 1));
        format!("{open}\n{inner}{}\n{outer}{close}", parts.join(&format!(",\n{inner}")))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_admin::words;
    use slipring_item::arbitrary;

    use super::{ApiRequest, Endpoint, Value};

    proptest! {
        #[test]
        fn the_shell_gets_the_request_as_one_word(item in arbitrary::item(), table in "[ '\"\\\\$`\n;é]{1,9}") {
            let request = ApiRequest::get_item(&table, &item);
            let code = request.shell(&Endpoint { url: "http://db".to_owned(), needs_key: true });
            let words = words::split(code.split_once("--cli-input-json ").unwrap().1.trim_end()).unwrap();
            prop_assert_eq!(words.len(), 1);
            prop_assert_eq!(serde_json::from_str::<Value>(&words[0]).unwrap(), request.parameters);
        }
    }
}
