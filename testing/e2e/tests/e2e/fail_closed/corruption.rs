//! Makes one mistake in the object that holds a protection, and decides whether that mistake legitimately removes
//! the protection.

use std::fmt;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::fail_closed::model::Resolution;
use crate::fail_closed::world::{World, remove, split, text};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    /// Two letters of a value are swapped.
    MisspeltValue,
    /// A value has capitals, or a regular expression a parenthesis too many.
    BadValue,
    /// A number is quoted, a text is not, a list of one lacks its dash, or an object has one.
    WrongType,
    /// A value is replaced by something unrelated.
    Garbage,
    MisspeltField,
    UnknownField,
    MissingField,
    MissingReference,
}

impl Mistake {
    pub(crate) const ALL: [Mistake; 8] = [
        Mistake::MisspeltValue,
        Mistake::BadValue,
        Mistake::WrongType,
        Mistake::Garbage,
        Mistake::MisspeltField,
        Mistake::UnknownField,
        Mistake::MissingField,
        Mistake::MissingReference,
    ];
}

/// Fields that say which traffic is covered, not what protects it. `*` is any index or label.
const SCOPE: [&str; 20] = [
    "/metadata/namespace",
    "/spec/hostnames",
    "/spec/parentRef",
    "/spec/parentRefs",
    "/spec/rules/*/matches",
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

pub(crate) struct Corruption {
    pub(crate) mistake: Mistake,
    /// The whole configuration with the mistake.
    pub(crate) text: String,
    kind: String,
    pointer: String,
    /// The new value.
    written: String,
    is_regex: bool,
}

impl Corruption {
    pub(crate) fn random(world: &World, seed: u64) -> Corruption {
        let mut rng = Rng::with_seed(!seed);
        loop {
            if let Some(corruption) = Corruption::attempt(world, &mut rng) {
                return corruption;
            }
        }
    }

    fn attempt(world: &World, rng: &mut Rng) -> Option<Corruption> {
        let mut documents = world.documents.clone();
        let mistake = rng.choice(Mistake::ALL)?;
        let (mut place, mut pointer) = (world.protection.0, String::new());
        if mistake == Mistake::MissingReference {
            place = *rng.choice(&world.references)?;
        } else {
            pointer = rng.choice(pointers(&documents[place], ""))?;
        }
        let kind = documents[place]["kind"].as_str()?.to_owned();
        let is_regex = pointer.ends_with("/value")
            && documents[place].pointer(split(&pointer).0)?["type"] == "RegularExpression";
        let written = match mistake {
            Mistake::MissingReference => documents.remove(place)["metadata"]["name"].to_string(),
            _ => corrupt(&mut documents[place], &pointer, mistake, is_regex, rng)?,
        };
        Some(Corruption { mistake, text: text(&documents), kind, pointer, written, is_regex })
    }

    /// Why the corrupted text may serve the covered request, if it may: it no longer says that the request is covered.
    pub(crate) fn excuse(&self, resolution: &Resolution) -> Option<&'static str> {
        let steps: Vec<&str> = self.pointer.split('/').collect();
        let meets =
            |scope: &str| scope.split('/').zip(&steps).all(|(one, other)| one == "*" || one == *other);
        let in_scope = SCOPE.iter().any(|scope| meets(scope) && scope.split('/').count() <= steps.len());
        let holds_scope = SCOPE.iter().any(|scope| meets(scope));
        // A typo in a target's kind or group is detectable, and must not detach the policy.
        let is_name = !self.pointer.contains("/target") || !matches!(steps.last(), Some(&"kind" | &"group"));
        let is_lost = matches!(self.mistake, Mistake::MissingField | Mistake::Garbage);
        match self.mistake {
            Mistake::BadValue if self.is_regex => None,
            Mistake::MisspeltField if self.kind.ends_with("Route") && self.pointer.starts_with("/spec") => {
                None
            }
            Mistake::MissingField if resolution.is_admitted => Some("valid without the protection"),
            Mistake::Garbage if self.pointer == "/kind" && !resolution.is_clean => {
                Some("reported as another kind")
            }
            _ if resolution.is_admitted && in_scope && is_name => Some("valid for other traffic"),
            _ if is_lost && holds_scope && !resolution.is_clean => Some("reported, and its scope is lost"),
            _ => None,
        }
    }
}

impl fmt::Display for Corruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {:?} {}", self.kind, self.pointer, self.mistake, self.written)
    }
}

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
    let below = |(step, child): (String, &Value)| {
        let pointer = format!("{at}/{step}");
        pointers(child, &pointer).into_iter().chain([pointer])
    };
    children.into_iter().flat_map(below).collect()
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
    let place = rng.choice(1..letters.len() + 1).filter(|_| letters.len() > 2)?;
    match place < letters.len() {
        true => letters.swap(place - 1, place),
        false => drop(letters.pop()),
    }
    Some(letters.into_iter().collect()).filter(|misspelt| misspelt != word)
}
