// `npm run verify` checks that the reports match the code. This file checks what they contain.
import ts from 'typescript'
import { describe, expect, it } from 'vitest'
import { readText } from './pages.js'
import { filesUnder, parseSource, visit } from './project.js'

/** The types of the compiler's own library that have no value of the same name. */
const BUILT_IN_TYPES =
  /^(Async(Iterable|Generator)\w*|Iterable\w*|Awaited|PromiseLike|Readonly\w*|NoInfer|NonNullable|Omit|Partial|Pick|Record|Required|Exclude|Extract|\w*Parameters|ReturnType|ErrorOptions|\w*Disposable)$/

const reports = filesUnder('docs/reference/api-reports', '.md').map((path) => ({
  path,
  text: /```ts\n(.*)```/s.exec(readText(path))![1]!,
}))

describe('the API reports', () => {
  it.each(reports)('list no export without a docstring in $path', ({ text }) => {
    const exported = text.split('\n\n').filter((declaration) => /^export /m.test(declaration))
    expect(exported.join('\n').match(/\(undocumented\)\n.*/g)).toBeNull()
  })

  it('declare every type that they refer to', () => {
    const declared = new Set<string>()
    const referred = new Set<string>()
    for (const report of reports) {
      visit(parseSource(report).tree, (node) => {
        if (ts.isTypeReferenceNode(node) && ts.isIdentifier(node.typeName)) referred.add(node.typeName.text)
        if (ts.isExpressionWithTypeArguments(node) && ts.isIdentifier(node.expression))
          referred.add(node.expression.text)
        if (declaresType(node) && node.name !== undefined) declared.add(node.name.text)
      })
    }
    const isKnown = (name: string) => declared.has(name) || name in globalThis || BUILT_IN_TYPES.test(name)
    expect(referred).toContain('ExposeOptions')
    expect([...referred].filter((name) => !isKnown(name))).toEqual([])
  })
})

function declaresType(node: ts.Node): node is ts.Node & { name?: ts.Identifier } {
  const { InterfaceDeclaration, TypeAliasDeclaration, ClassDeclaration, VariableDeclaration } = ts.SyntaxKind
  const { TypeParameter, ImportSpecifier, ImportClause } = ts.SyntaxKind
  const declarations = [InterfaceDeclaration, TypeAliasDeclaration, ClassDeclaration, VariableDeclaration]
  return [...declarations, TypeParameter, ImportSpecifier, ImportClause].includes(node.kind)
}
