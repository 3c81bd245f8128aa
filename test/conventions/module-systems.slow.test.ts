import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import ts from 'typescript'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { root } from './project.js'

let folder = ''
let program = ''
/** A CommonJS package that has this one as a dependency. */
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-modules-'))
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(root, join(folder, 'node_modules', 'holdfast'))
  writeFileSync(join(folder, 'package.json'), '{}')
  program = join(folder, 'program.ts')
  writeFileSync(
    program,
    `import { connect } from 'holdfast'
import { startNode } from 'holdfast/server'
import { simulate } from 'holdfast/testing'
export const all: readonly (() => unknown)[] = [() => connect(), () => startNode, () => simulate({ seed: 1 }).db.get('a')]
`,
  )
})
afterAll(() => rmSync(folder, { recursive: true }))

function errorsWith(module: ts.ModuleKind, moduleResolution: ts.ModuleResolutionKind): readonly number[] {
  const options: ts.CompilerOptions = {
    module,
    moduleResolution,
    target: ts.ScriptTarget.ES2023,
    ignoreDeprecations: '6.0',
    strict: true,
    skipLibCheck: true,
    noEmit: true,
    types: ['node'],
    typeRoots: [join(root, 'node_modules', '@types')],
  }
  return ts.getPreEmitDiagnostics(ts.createProgram([program], options)).map(({ code }) => code)
}

describe('the package works in CommonJS programs, as docs/guides/store.md says', () => {
  it('with require()', async () => {
    const code = "console.log(['', '/server', '/testing'].map((name) => typeof require('holdfast' + name)).join())"
    const { stdout } = await promisify(execFile)(process.execPath, ['-e', code], { cwd: folder })
    expect(stdout).toBe('object,object,object\n')
  })

  it.each([
    ['commonjs', 'node10', ts.ModuleKind.CommonJS, ts.ModuleResolutionKind.Node10],
    ['nodenext', 'nodenext', ts.ModuleKind.NodeNext, ts.ModuleResolutionKind.NodeNext],
  ])('in TypeScript with module %s and resolution %s', (_, __, module, resolution) => {
    expect(errorsWith(module, resolution)).toEqual([])
  })

  it('except with module node16, where TypeScript reports TS1479', () => {
    expect(new Set(errorsWith(ts.ModuleKind.Node16, ts.ModuleResolutionKind.Node16))).toEqual(new Set([1479]))
  })
})
