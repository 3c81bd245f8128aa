import ts from 'typescript'
import { describe, expect, it } from 'vitest'
import { lineOf, parseSource, readSources, type SourceFile, visit } from './project.js'

const { SyntaxKind } = ts

const CHECKED = [
  'src/common',
  'src/store',
  'src/server',
  'src/client',
  'src/app',
  'src/platform',
  'src/adapters',
  'cli',
]

function isAssignment(node: ts.Node): node is ts.BinaryExpression {
  if (!ts.isBinaryExpression(node)) return false
  const { kind } = node.operatorToken
  return kind >= SyntaxKind.FirstAssignment && kind <= SyntaxKind.LastAssignment
}

function isIncrementOrDecrement(node: ts.Node): boolean {
  if (!ts.isPrefixUnaryExpression(node) && !ts.isPostfixUnaryExpression(node)) return false
  return node.operator === SyntaxKind.PlusPlusToken || node.operator === SyntaxKind.MinusMinusToken
}

function isPush(node: ts.Node): boolean {
  if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return false
  return ['push', 'unshift'].includes(node.expression.name.text)
}

/** The whole body of an arrow function counts as a statement, because such callbacks are called for their effect. */
function isStatement(node: ts.Node): boolean {
  const { parent } = node
  if (ts.isParenthesizedExpression(parent)) return isStatement(parent)
  if (ts.isBinaryExpression(parent) && parent.operatorToken.kind === SyntaxKind.CommaToken) return isStatement(parent)
  if (ts.isForStatement(parent)) return parent.condition !== node
  return ts.isExpressionStatement(parent) || ts.isVoidExpression(parent) || ts.isArrowFunction(parent)
}

/** Two idioms read as one step: moving a cursor, as in `bytes[at++]`, and taking a number, as in `id = nextId++`. */
function isCounterIdiom({ parent }: ts.Node): boolean {
  return (
    ts.isElementAccessExpression(parent) ||
    ts.isVariableDeclaration(parent) ||
    ts.isPropertyAssignment(parent) ||
    ts.isReturnStatement(parent) ||
    isAssignment(parent)
  )
}

function hiddenSideEffects({ path, tree }: SourceFile): string[] {
  const found: string[] = []
  visit(tree, (node) => {
    const isEffect = isAssignment(node) || isPush(node) || (isIncrementOrDecrement(node) && !isCounterIdiom(node))
    if (isEffect && !isStatement(node))
      found.push(`${path}:${lineOf(tree, node)}: make \`${node.getText(tree)}\` a statement of its own`)
  })
  return found
}

describe('one step per line', () => {
  const check = (text: string) => hiddenSideEffects(parseSource({ path: 'a.ts', text }))

  it('no assignment, increment or push is hidden in a condition or a value', () => {
    expect(readSources(...CHECKED).flatMap(hiddenSideEffects)).toEqual([])
  })

  it.each([
    ['row = rows.push(message)', 'rows.push(message)'],
    ['if (--pending === 0) done()', '--pending'],
    ['send(++count)', '++count'],
    ['a = b = null', 'b = null'],
    ['use((cache ??= create()))', 'cache ??= create()'],
  ])('the check rejects %s', (text, effect) => {
    expect(check(text)).toEqual([`a.ts:1: make \`${effect}\` a statement of its own`])
  })

  it.each(['bytes[at++] = 0', 'const id = nextId++', 'for (let i = 0; i < 3; i++) rows.push(i)'])(
    'the check accepts %s',
    (text) => expect(check(text)).toEqual([]),
  )
})

/** The type argument of a read is a cast, and the stored form of a commit has no `cause`. */
function uncheckedCommitReads({ path, tree }: SourceFile): string[] {
  const found: string[] = []
  visit(tree, (node) => {
    if (!ts.isCallExpression(node) || node.typeArguments?.[0]?.getText(tree) !== 'Commit') return
    found.push(`${path}:${lineOf(tree, node)}: use decodeCommit(bytes), or read a StoredCommit`)
  })
  return found
}

describe('a stored commit', () => {
  it('is never read as a Commit without converting it', () => {
    expect(readSources('src/app', 'src/platform', 'cli').flatMap(uncheckedCommitReads)).toEqual([])
  })

  it('is reported if it is', () => {
    expect(uncheckedCommitReads(parseSource({ path: 'sample.ts', text: 'decode<Commit>(bytes)' }))).toHaveLength(1)
  })
})
