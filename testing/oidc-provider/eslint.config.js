import js from "@eslint/js";

// tsc checks the scripts that browsers run for undefined names, and knows those of browsers.
export default [js.configs.recommended, { files: ["dashboard.js", "distant.js"], rules: { "no-undef": "off" } }];
