# Every issue starts from a form, so that its author is told to take vulnerabilities to SECURITY.md.
# GitHub adds its own link to that file. A `contact_links` entry would need the repository's address.
blank_issues_enabled: false
