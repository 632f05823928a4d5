import js from "@eslint/js";

// tsc checks the dashboard's script for undefined names, and knows those of browsers.
export default [js.configs.recommended, { files: ["dashboard.js"], rules: { "no-undef": "off" } }];
