//! Loading and watching real files.

#[cfg(test)]
mod budgets;
#[cfg(test)]
mod encodings;
#[cfg(test)]
mod equal;
#[cfg(test)]
mod folder;
#[cfg(test)]
mod hostile;
#[cfg(test)]
mod load;
#[cfg(test)]
mod other_tools;
#[cfg(test)]
mod protections;
#[cfg(test)]
mod watch;
