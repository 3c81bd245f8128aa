import ts from 'typescript'
import { describe, expect, it } from 'vitest'
import { lineOf, readSources, visit } from './project.js'

/** Forbidden calls on the state database, and the reasons. */
const bannedCalls: Readonly<Record<string, string>> = {
  clear: 'deletes without the read barrier (google/leveldb#320)',
  del: 'records are immutable; only garbage collection deletes them, behind the read barrier',
  snapshot: 'two versions of a physical key must never be alive in a compaction; read by version instead',
}

describe('source conventions', () => {
  it('no call on the state database violates write-once', () => {
    const violations = readSources('src/store/storage').flatMap((source) => {
      const found: string[] = []
      visit(source.tree, (node) => {
        if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return
        const method = node.expression.name.text
        const receiver = node.expression.expression.getText(source.tree)
        if (!Object.hasOwn(bannedCalls, method) || !/(^|[.#])(db|level|database)$/i.test(receiver)) return
        found.push(`${source.path}:${lineOf(source.tree, node)} ${receiver}.${method}: ${bannedCalls[method]}`)
      })
      return found
    })
    expect(violations).toEqual([])
  })

  it('there are no default exports and no `any`', () => {
    const violations = readSources('src', 'cli', 'bench', 'test').flatMap((source) => {
      const found: string[] = []
      visit(source.tree, (node) => {
        const line = lineOf(source.tree, node)
        // A deployed app's configuration must be its default export.
        if (ts.isExportAssignment(node) && !node.expression.getText(source.tree).startsWith('defineApp('))
          found.push(`${source.path}:${line} default export: name it`)
        // `AnyObject` is only a constraint, so no value gets its type.
        const isAny = node.kind === ts.SyntaxKind.AnyKeyword && !source.path.endsWith('entity/compile-checks.ts')
        if (isAny) found.push(`${source.path}:${line} any: use unknown and check it`)
      })
      return found
    })
    expect(violations).toEqual([])
  })

  it('relative imports end in .js', () => {
    const violations = readSources('src', 'cli').flatMap((source) =>
      source.imports
        .filter(({ specifier }) => specifier.startsWith('.') && !specifier.endsWith('.js'))
        .map(({ specifier, line }) => `${source.path}:${line} imports ${specifier}: end it in .js`),
    )
    expect(violations).toEqual([])
  })
})
