// Compiles small programs against the declarations in dist, as a user's project would, with either compiler.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../conventions/project.js'

export const COMPILERS = [
  { compiler: 'TypeScript 6', tsc: join(root, 'node_modules/typescript/bin/tsc') },
  { compiler: 'TypeScript 7', tsc: join(root, 'node_modules/typescript-native/bin/tsc') },
] as const

const COMPILER_OPTIONS = {
  target: 'es2025',
  lib: ['esnext'],
  module: 'nodenext',
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  types: ['node'],
  paths: {
    holdfast: ['../src/client/index.d.ts'],
    'holdfast/tables': ['../src/client/tables/index.d.ts'],
    'holdfast/react': ['../src/browser/react.d.ts'],
    'holdfast/app': ['../src/app/index.d.ts'],
    'holdfast/browser': ['../src/browser/index.d.ts'],
    'holdfast-server/testing': ['../src/testing/index.d.ts'],
  },
}

/** Returns what the compiler prints for a project that has these files. */
export function compile(tsc: string, files: Readonly<Record<string, string>>, args: readonly string[] = []): string {
  // The folder is inside the checkout, so that the files can import its packages.
  const folder = mkdtempSync(join(root, 'dist', 'types-'))
  try {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
    writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions: COMPILER_OPTIONS }))
    const result = spawnSync(process.execPath, [tsc, '--pretty', 'false', ...args], { cwd: folder, encoding: 'utf8' })
    if (result.status !== 0 && result.stdout === '') throw new Error(`The compiler did not finish: ${result.stderr}`)
    return result.stdout
  } finally {
    rmSync(folder, { recursive: true })
  }
}

/** Splits a compiler's output into errors, each of which includes its indented explanation. */
export function errorsIn(output: string): string[] {
  return output.split(/\n(?=\S)/).filter((error) => error.trim() !== '')
}
