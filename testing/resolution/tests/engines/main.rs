//! Both engines can use what the cases and random edits of `resolve` resolve to.

#[cfg(test)]
mod accepted;
#[cfg(test)]
mod remote_updates;
#[cfg(test)]
mod wire;
