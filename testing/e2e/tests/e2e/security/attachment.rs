//! Attachment and merging of SecurityPolicies.
