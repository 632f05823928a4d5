//! Makes one mistake in the object that holds a protection, and decides whether that mistake legitimately removes
//! the protection.

use std::fmt;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::fail_closed::model::Resolution;
use crate::fail_closed::world::{Scenario, remove, split, text};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    /// Two letters of a value are swapped.
    MisspeltValue,
    /// A value is upper-cased, or a regular expression gets an unmatched parenthesis.
    BadValue,
    /// A number becomes a string or vice versa, a one-item list becomes its item, or an object is wrapped in a
    /// list.
    WrongType,
    /// A value is replaced by something unrelated.
    Garbage,
    MisspeltField,
    UnknownField,
    MissingField,
    /// A field is indented too little, and so belongs to an enclosing object.
    OutdentedField,
    MissingReference,
}

impl Mistake {
    pub(crate) const ALL: [Mistake; 9] = [
        Mistake::MisspeltValue,
        Mistake::BadValue,
        Mistake::WrongType,
        Mistake::Garbage,
        Mistake::MisspeltField,
        Mistake::UnknownField,
        Mistake::MissingField,
        Mistake::OutdentedField,
        Mistake::MissingReference,
    ];
}

/// Fields that say which traffic is covered, not what protects it. `*` is any index or label.
const SCOPE: [&str; 23] = [
    "/metadata/namespace",
    "/spec/hostnames",
    "/spec/parentRef",
    "/spec/parentRefs",
    "/spec/rules/*/matches",
    "/spec/ingressClassName",
    "/spec/rules/*/host",
    "/spec/rules/*/http/paths/*/path",
    "/spec/listeners/*/hostname",
    "/spec/listeners/*/port",
    "/spec/listeners/*/protocol",
    "/spec/targetRef/name",
    "/spec/targetRef/kind",
    "/spec/targetRefs/*/name",
    "/spec/targetRefs/*/kind",
    "/spec/targetSelectors/*/kind",
    "/spec/targetSelectors/*/matchLabels/*",
    "/spec/targetSelectors/*/matchExpressions/*/key",
    "/spec/targetSelectors/*/matchExpressions/*/values/*",
    "/spec/targetSelectors/*/matchExpressions/*/operator",
    "/spec/targetRef/group",
    "/spec/targetRefs/*/group",
    "/spec/targetSelectors/*/group",
];

/// One mistake, applied to a scenario.
pub(crate) struct Corruption {
    pub(crate) mistake: Mistake,
    /// The whole configuration with the mistake.
    pub(crate) text: String,
    /// The kind of the changed or removed object.
    kind: String,
    /// The JSON pointer to the mistake in that object. Empty if the object was removed.
    pointer: String,
    /// The new value.
    new_value: String,
    /// Whether the original value is a regular expression.
    is_regex: bool,
}

impl Corruption {
    pub(crate) fn random(scenario: &Scenario, seed: u64) -> Corruption {
        let mut rng = Rng::with_seed(!seed);
        loop {
            if let Some(corruption) = Corruption::attempt(scenario, &mut rng) {
                return corruption;
            }
        }
    }

    /// Tries a random mistake at a random place. `None` if it does not apply there.
    fn attempt(scenario: &Scenario, rng: &mut Rng) -> Option<Corruption> {
        let mut documents = scenario.documents.clone();
        let mistake = rng.choice(Mistake::ALL)?;
        let (mut index, mut pointer) = (scenario.protection.0, String::new());
        if mistake == Mistake::MissingReference {
            index = *rng.choice(&scenario.references)?;
        } else {
            pointer = rng.choice(pointers(&documents[index], ""))?;
        }
        let kind = documents[index]["kind"].as_str()?.to_owned();
        let is_regex = pointer.ends_with("/value")
            && documents[index].pointer(split(&pointer).0)?["type"] == "RegularExpression";
        let new_value = match mistake {
            Mistake::MissingReference => documents.remove(index)["metadata"]["name"].to_string(),
            _ => corrupt(&mut documents[index], &pointer, mistake, is_regex, rng)?,
        };
        Some(Corruption { mistake, text: text(&documents), kind, pointer, new_value, is_regex })
    }

    /// Why the corrupted configuration may legitimately serve the covered request, because it no longer says that
    /// the request is protected. `None` if the request must stay protected.
    pub(crate) fn exemption(&self, resolution: &Resolution) -> Option<&'static str> {
        let steps: Vec<&str> = self.pointer.split('/').collect();
        let overlaps =
            |scope: &str| scope.split('/').zip(&steps).all(|(one, other)| one == "*" || one == *other);
        let in_scope = SCOPE.iter().any(|scope| overlaps(scope) && scope.split('/').count() <= steps.len());
        let touches_scope = SCOPE.iter().any(|scope| overlaps(scope));
        // A typo in a target's kind or group is detectable, and must not detach the policy.
        let is_name = !self.pointer.contains("/target") || !matches!(steps.last(), Some(&"kind" | &"group"));
        let is_value_lost =
            matches!(self.mistake, Mistake::MissingField | Mistake::OutdentedField | Mistake::Garbage);
        let is_path = self.pointer.ends_with("/path") || self.pointer.ends_with("/path/value");
        match self.mistake {
            // `a/dmin` is rejected, and blocks `/a/dmin`. Like the valid `/amdin`, it says nothing about `/admin`.
            Mistake::MisspeltValue
                if is_path && in_scope && !self.new_value.starts_with("\"/") && !resolution.is_clean =>
            {
                Some("reported, and for other traffic")
            }
            Mistake::BadValue if self.is_regex => None,
            Mistake::MisspeltField if self.kind.ends_with("Route") && self.pointer.starts_with("/spec") => {
                None
            }
            Mistake::MissingField if resolution.is_admitted => Some("valid without the protection"),
            Mistake::Garbage if self.pointer == "/kind" && !resolution.is_clean => {
                Some("reported as another kind")
            }
            _ if resolution.is_admitted && in_scope && is_name => Some("valid for other traffic"),
            _ if is_value_lost && touches_scope && !resolution.is_clean => {
                Some("reported, and its scope is lost")
            }
            _ => None,
        }
    }
}

impl fmt::Display for Corruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {:?} {}", self.kind, self.pointer, self.mistake, self.new_value)
    }
}

/// The JSON pointers of everything below `value`, which is at the pointer `at`.
fn pointers(value: &Value, at: &str) -> Vec<String> {
    let children: Vec<(String, &Value)> = match value {
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (name.replace('/', "~1"), value)).collect()
        }
        Value::Array(items) => {
            items.iter().enumerate().map(|(index, item)| (index.to_string(), item)).collect()
        }
        _ => Vec::new(),
    };
    let with_descendants = |(step, child): (String, &Value)| {
        let pointer = format!("{at}/{step}");
        pointers(child, &pointer).into_iter().chain([pointer])
    };
    children.into_iter().flat_map(with_descendants).collect()
}

/// Makes a mistake at a pointer and returns the new value. `None` if that mistake does not apply there.
fn corrupt(
    document: &mut Value,
    pointer: &str,
    mistake: Mistake,
    is_regex: bool,
    rng: &mut Rng,
) -> Option<String> {
    let (parent, name) = split(pointer);
    let old = document.pointer(pointer)?.clone();
    let new = match (mistake, &old) {
        (Mistake::MissingField, _) => {
            remove(document, pointer);
            return Some(String::new());
        }
        (Mistake::MisspeltField, _) => {
            let misspelt = misspell(&name, rng)?;
            let fields = document.pointer_mut(parent)?.as_object_mut()?;
            fields.remove(&name);
            fields.insert(misspelt.clone(), old);
            return Some(misspelt);
        }
        (Mistake::OutdentedField, _) if !parent.is_empty() => {
            document.pointer_mut(parent)?.as_object_mut()?.remove(&name);
            let mut enclosing = split(parent).0;
            if document.pointer(enclosing)?.is_array() {
                enclosing = split(enclosing).0;
            }
            // A duplicate key is a syntax error, which other tests cover.
            let is_new = document.pointer_mut(enclosing)?.as_object_mut()?.insert(name, old).is_none();
            return is_new.then(|| format!("into {enclosing}/"));
        }
        (Mistake::UnknownField, Value::Object(_)) if !pointer.ends_with("matchLabels") => {
            document.pointer_mut(pointer)?["colour"] = json!("red");
            return Some("colour".to_owned());
        }
        (Mistake::MisspeltValue, Value::String(text)) => json!(misspell(text, rng)?),
        (Mistake::BadValue, Value::String(text)) if is_regex => json!(format!("{text}(")),
        (Mistake::BadValue, Value::String(text)) => json!(text.to_uppercase()),
        (Mistake::WrongType, Value::Number(number)) => json!(number.to_string()),
        (Mistake::WrongType, Value::String(text)) => json!(text.parse::<f64>().ok()?),
        (Mistake::WrongType, Value::Array(items)) if items.len() == 1 => items[0].clone(),
        (Mistake::WrongType, Value::Object(_)) => json!([old]),
        (Mistake::Garbage, _) => rng.choice([json!("?? !"), json!(-1), json!(true)])?,
        _ => return None,
    };
    *document.pointer_mut(pointer)? = new.clone();
    (new != old).then(|| new.to_string())
}

/// Swaps two neighbouring letters, or drops the last one.
fn misspell(word: &str, rng: &mut Rng) -> Option<String> {
    let mut letters: Vec<char> = word.chars().collect();
    let index = rng.choice(1..letters.len() + 1).filter(|_| letters.len() > 2)?;
    match index < letters.len() {
        true => letters.swap(index - 1, index),
        false => drop(letters.pop()),
    }
    Some(letters.into_iter().collect()).filter(|misspelt| misspelt != word)
}
