// The rules for JavaScript. `.ci/run` installs ESLint, and these modules, outside the repository.
const js = require("@eslint/js");
const globals = require("globals");

const BROWSER = "broker/console/assets/*.js";

module.exports = [
  js.configs.recommended,
  { files: ["**/*.js", "**/*.cjs"], ignores: [BROWSER], languageOptions: { sourceType: "commonjs", globals: globals.node } },
  { files: [BROWSER], languageOptions: { sourceType: "script", globals: globals.browser } },
  { files: ["**/*.mjs"], languageOptions: { globals: globals.nodeBuiltin } },
];
