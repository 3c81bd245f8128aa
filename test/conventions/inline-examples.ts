// Type-checks the TypeScript that is written directly in Markdown (see "Write an example" in CONTRIBUTING.md).
// Each block becomes a module, which imports the names that it uses without declaring them. The compiler reads the
// declarations in dist instead of the sources, so it checks nothing except the blocks.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { codeBlocksOf, readText } from './pages.js'
import { parseSource, readSource, root } from './project.js'

/** Blocks may use the exports of these modules without an import. Later modules win, so `connect` is the SDK's. */
const PUBLIC_MODULES = [
  'holdfast/browser',
  'holdfast/react',
  'holdfast-server',
  'holdfast-server/testing',
  'holdfast/tables',
  'holdfast/app',
  'holdfast',
]

const PRELUDE = `
export { expect, it, test } from 'vitest'
export { z } from 'zod'
export declare const db: import('holdfast').Holdfast
export declare const app: import('holdfast/app').RunningApp
export declare const ctx: import('holdfast/app').WorkflowContext
export declare const w: import('holdfast/app').GraphBuilder
export declare const run: import('holdfast/app').Run
`

/** The module that provides each name. */
type Scope = Map<string, string>

interface Page {
  readonly path: string
  readonly text: string
}

interface BlockModule {
  readonly file: string
  readonly text: string
  readonly page: string
}

const sourcePaths: Record<string, [string]> = JSON.parse(readText('tsconfig.json')).compilerOptions.paths
const compiledPathOf = (source: string) => join(root, 'dist', source.replace(/\.tsx?$/, '.js'))

/** Returns the compiler's errors, each of which begins with `page:line:`. */
export function checkInlineExamples(pages: readonly Page[]): string[] {
  const modules = pages.flatMap(modulesOf)
  const pageOf = new Map(modules.map(({ file, page }) => [file, page]))
  return compile(modules)
    .split(/\n(?! )/)
    .filter((error) => error !== '')
    .map((error) => error.replace(/^(\S+)\((\d+),\d+\)/, (_, file, line) => `${pageOf.get(file) ?? file}:${line}`))
}

function modulesOf(page: Page, pageIndex: number): BlockModule[] {
  const scope: Scope = new Map()
  const provide = (names: readonly string[], module: string) => {
    for (const name of names) scope.set(name, module)
  }
  for (const module of PUBLIC_MODULES) provide(exportsOf(readSource(sourcePaths[module]![0]).tree), module)
  provide(exportsOf(parseSource({ path: 'prelude.ts', text: PRELUDE }).tree), './prelude.js')

  const modules: BlockModule[] = []
  for (const { code, language, line, excerptOf } of codeBlocksOf(page.text)) {
    if (excerptOf !== undefined) {
      provide(exportsOf(readSource(excerptOf).tree), compiledPathOf(excerptOf))
      continue
    }
    const name = `page-${pageIndex}-line-${line}`
    const file = `${name}.${language}`
    const { tree } = parseSource({ path: file, text: code })
    // The padding gives the code the same line numbers as on its page.
    const text = '\n'.repeat(line - 1) + [code, ...linksOf(tree, scope)].join('\n')
    modules.push({ file, text, page: page.path })
    provide(tree.statements.flatMap(namesOf), `./${name}.js`)
  }
  return modules
}

/** Returns statements that import what a block takes from its scope, and export what it declares. */
function linksOf(tree: ts.SourceFile, scope: Scope): string[] {
  const declared = new Set(tree.statements.filter((statement) => !ts.isExportDeclaration(statement)).flatMap(namesOf))
  const exported = exportsOf(tree)
  const words = new Set(tree.text.match(/\w+/g))
  const imports = [...scope]
    .filter(([name]) => words.has(name) && !declared.has(name))
    .map(([name, module]) => `import { ${name} } from ${JSON.stringify(module)}`)
  return [...imports, `export { ${[...declared].filter((name) => !exported.includes(name)).join(', ')} }`]
}

function exportsOf(tree: ts.SourceFile): string[] {
  return tree.statements.filter((statement) => /^export (?!default)/.test(statement.getText())).flatMap(namesOf)
}

/** Returns the names that a top-level statement declares, imports or exports. */
function namesOf(node: ts.Node | undefined): string[] {
  if (node === undefined) return []
  if (ts.isIdentifier(node)) return [node.text]
  if (ts.isVariableStatement(node)) return node.declarationList.declarations.flatMap(namesOf)
  if (ts.isImportDeclaration(node)) return [node.importClause?.name, node.importClause?.namedBindings].flatMap(namesOf)
  if (ts.isExportDeclaration(node)) return namesOf(node.exportClause)
  if ('elements' in node) return (node.elements as readonly ts.Node[]).flatMap(namesOf)
  return namesOf((node as ts.NamedDeclaration).name)
}

function compile(modules: readonly BlockModule[]): string {
  // The folder is inside the checkout, so that blocks can import its packages.
  const folder = mkdtempSync(join(root, 'dist', 'inline-examples-'))
  try {
    for (const { file, text } of modules) writeFileSync(join(folder, file), text)
    writeFileSync(join(folder, 'prelude.ts'), PRELUDE)
    writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions: compilerOptions() }))
    const tsc = join(root, 'node_modules/typescript-native/bin/tsc')
    const result = spawnSync(process.execPath, [tsc, '--pretty', 'false'], { cwd: folder, encoding: 'utf8' })
    if (result.status !== 0 && result.stdout === '') throw new Error(`The compiler did not finish: ${result.stderr}`)
    return result.stdout
  } finally {
    rmSync(folder, { recursive: true })
  }
}

function compilerOptions() {
  const paths = Object.entries(sourcePaths).map(([name, [source]]) => [
    name,
    [compiledPathOf(source).replace(/\.js$/, '.d.ts')],
  ])
  return {
    target: 'esnext',
    module: 'nodenext',
    jsx: 'react-jsx',
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    types: ['node'],
    paths: Object.fromEntries(paths),
    rootDirs: ['.', '../docs/snippets', '..'],
  }
}
