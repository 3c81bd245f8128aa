// Finds what compiled JavaScript and declaration files import.
import { readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { join, posix } from 'node:path'
import ts from 'typescript'

/** Lists the imports of a file: their specifier, its position in the text, and whether it is loaded on demand. */
export function importsIn(path, text) {
  const tree = ts.createSourceFile(path, text, ts.ScriptTarget.Latest)
  const imports = []
  const visit = (node) => {
    const literal = specifierOf(node, tree)
    if (literal !== undefined && ts.isStringLiteral(literal)) {
      const start = literal.getStart(tree) + 1
      imports.push({ specifier: literal.text, start, end: literal.end - 1, isLazy: ts.isCallExpression(node) })
    }
    ts.forEachChild(node, visit)
  }
  visit(tree)
  return imports
}

function specifierOf(node, tree) {
  if (ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) return node.moduleSpecifier
  if (ts.isImportTypeNode(node)) return node.argument.literal
  if (!ts.isCallExpression(node)) return undefined
  // A bundler may rename `require` to `require$1`.
  const loader = /^(import|require(\$\d+)?(\.resolve)?|createRequire\(import\.meta\.url\)(\.resolve)?)$/
  return loader.test(node.expression.getText(tree)) ? node.arguments[0] : undefined
}

/** Returns the npm package that a specifier names, or null if it names a file or a built-in module. */
export function packageOf(specifier) {
  if (/^[.#]/.test(specifier) || isBuiltin(specifier)) return null
  return /^(@[^/]+\/)?[^/]+/.exec(specifier)[0]
}

/** Returns the module that a relative specifier names, or null for any other specifier. */
export function moduleOf(importer, specifier) {
  if (!specifier.startsWith('.')) return null
  return posix.join(posix.dirname(importer), specifier).replace(/\.js$/, '')
}

/** Reads the entry modules and all that they import, from their files with this extension in `folder`. */
export function readReachable(folder, entries, extension) {
  const modules = new Map()
  const pending = new Set(entries)
  for (const module of pending) {
    const path = join(folder, module + extension)
    const text = readFileSync(path, 'utf8')
    const imports = importsIn(path, text)
    modules.set(module, { text, imports })
    for (const { specifier } of imports) {
      const imported = moduleOf(module, specifier)
      if (imported !== null) pending.add(imported)
    }
  }
  return modules
}
