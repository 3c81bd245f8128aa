import tseslint from 'typescript-eslint'

// Only what needs the type checker; biome does the rest.
export default tseslint.config(
  {
    ignores: ['dist/', '.holdfast/', 'site/', 'src/**/generated/', '.build-*/', 'node_modules/', '**/*.js', '**/*.mjs'],
  },
  // This template has its own tsconfig.json, and packages that the checkout does not install.
  { ignores: ['examples/auction/'] },
  {
    files: ['**/*.ts'],
    languageOptions: {
      parser: tseslint.parser,
      parserOptions: { project: './tsconfig.json', tsconfigRootDir: import.meta.dirname },
    },
    plugins: { '@typescript-eslint': tseslint.plugin },
    rules: {
      '@typescript-eslint/no-floating-promises': 'error',
      '@typescript-eslint/no-misused-promises': 'error',
      '@typescript-eslint/switch-exhaustiveness-check': ['error', { considerDefaultExhaustiveForUnions: true }],
    },
  },
)
