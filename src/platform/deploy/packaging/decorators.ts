/** Neither Node.js nor Rolldown implements standard decorators, so the project's own TypeScript compiles them. */
import { createRequire } from 'node:module'
import { dirname } from 'node:path'
import type { Plugin } from 'rolldown'
import type TypeScript from 'typescript'
import { findPackage } from './packages.js'
import { displayPath } from './paths.js'
import { loadRolldown } from './syntax.js'

/** TypeScript 7 cannot be called as a library. The second package installs version 6 beside it. */
const COMPILERS = ['typescript', '@typescript/typescript6']

/** Whether compiled code still has a decorator, or an `accessor` field. */
export async function hasDecorators(code: string): Promise<boolean> {
  if (!/(^|[\s(])(@|accessor\s)/.test(code)) return false
  const { parseSync, Visitor } = await loadRolldown()
  let isFound = false
  const onFound = () => {
    isFound = true
  }
  new Visitor({ Decorator: onFound, AccessorProperty: onFound }).visit(parseSync('output.mjs', code).program)
  return isFound
}

/** @throws Error if the project of `file` has no suitable compiler. */
export function lowerDecorators(file: string): Plugin {
  const ts = loadCompiler(file)
  const { verbatimModuleSyntax = false, useDefineForClassFields, target = ts.ScriptTarget.ES2022 } = optionsOf(ts, file)
  const compilerOptions = {
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.Preserve ?? ts.ModuleKind.ESNext,
    jsx: ts.JsxEmit.Preserve,
    sourceMap: true,
    verbatimModuleSyntax,
    useDefineForClassFields: useDefineForClassFields ?? target >= ts.ScriptTarget.ES2022,
  }
  return {
    name: 'holdfast-decorators',
    transform(code, id) {
      if (id !== file) return null
      const { outputText, sourceMapText = null } = ts.transpileModule(code, { fileName: file, compilerOptions })
      return { code: outputText, map: sourceMapText }
    },
  }
}

function loadCompiler(file: string): typeof TypeScript {
  for (const name of COMPILERS) {
    if (findPackage(name, dirname(file)) === null) continue
    const ts = createRequire(file)(name)
    if (ts.transpileModule !== undefined && Number.parseInt(ts.version, 10) >= 5) return ts
  }
  const problem = `${displayPath(file)} has a standard decorator or an accessor field, which needs TypeScript 5 or 6`
  const legacy = 'For legacy decorators, set experimentalDecorators in tsconfig.json'
  throw new Error(`${problem}: run \`npm install --save-dev @typescript/typescript6\`. ${legacy}`)
}

function optionsOf(ts: typeof TypeScript, file: string): TypeScript.CompilerOptions {
  const config = ts.findConfigFile(dirname(file), (path) => ts.sys.fileExists(path))
  if (config === undefined) return {}
  const host = { ...ts.sys, readDirectory: () => [], onUnRecoverableConfigFileDiagnostic() {} }
  return ts.getParsedCommandLineOfConfigFile(config, {}, host)?.options ?? {}
}
