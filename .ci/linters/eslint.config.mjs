import js from '@eslint/js';
import { defineConfig } from 'eslint/config';
import globals from 'globals';

const pages = ['**/statuspage/static/**', 'openapi/page/**'];

export default defineConfig(
  js.configs.recommended,
  { rules: { eqeqeq: ['error', 'smart'], 'no-var': 'error', 'prefer-const': 'error' } },
  { ignores: pages, languageOptions: { globals: globals.nodeBuiltin } },
  { files: ['**/*.cjs'], languageOptions: { globals: globals.node } },
  // The browser tests pass functions to the page.
  { files: [...pages, 'integration/ui/**'], languageOptions: { globals: globals.browser } },
);
