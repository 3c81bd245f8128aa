import ts from 'typescript'
import { describe, expect, it } from 'vitest'
import { lineOf, parseSource, readSources, type SourceFile, visit } from './project.js'

const PURE_MODULES = [
  'src/common/base',
  'src/common/access',
  'src/store/raft',
  'src/store/kv',
  'src/store/placement',
  'src/common/range',
  'src/app/model/entity',
  'src/app/model/workflow',
  'src/app/model/limit',
  'src/app/model/consumer',
]
/** Deterministic except for their ports, but they may use await and Buffers. */
const PORT_MODULES = [
  'src/store/replicas',
  'src/client',
  'src/app/runtime',
  'src/platform/runner',
  'src/app/http',
  'src/server/backup',
  'src/testing',
  'test/sim/store',
]

/** SHA-256 is a pure function, and reducers and commands, which have no ports, need it. */
const HASH_MODULES = [
  'src/app/model/entity/values/checked-hash.ts',
  'src/app/model/entity/values/dropped-fields.ts',
  'src/app/model/workflow/api/queue-ids.ts',
  'src/app/model/workflow/state/digest.ts',
  'src/app/model/entity/values/escaped-name.ts',
]

/** It replaces `Math.random` while user code runs, and draws nothing itself. */
const RECORDS_DRAWS = 'src/app/model/entity/live/draws.ts'

const CLOCK = 'use the injected Clock'
const bannedEverywhere: Readonly<Record<string, string>> = {
  'Date.now': CLOCK,
  'performance.now': CLOCK,
  'process.hrtime': CLOCK,
  'Math.random': 'use the injected Random',
  'crypto.randomUUID': 'use the injected Random',
  setTimeout: CLOCK,
  setInterval: CLOCK,
  setImmediate: 'use Clock.defer',
}

const bannedInPureModules: Readonly<Record<string, string>> = {
  ...bannedEverywhere,
  Date: CLOCK,
  performance: CLOCK,
  Promise: 'return the effect as data; completions are inputs of a later call',
  queueMicrotask: 'return the effect as data; completions are inputs of a later call',
  process: 'pass what is needed through the constructor',
  console: 'use the injected Logger, or return a value',
  Buffer: 'use Uint8Array, DataView and binary strings; Buffer stays at the edges',
  TextEncoder: 'encode by hand (src/common/base), or take a codec as a port',
  TextDecoder: 'decode by hand (src/common/base), or take a codec as a port',
  crypto: 'take checksums and random numbers as ports',
  Intl: 'compare with < on binary strings',
  localeCompare: 'compare with < on binary strings',
  toLocaleString: 'locales differ between machines',
  WeakRef: 'collection is not deterministic',
  FinalizationRegistry: 'collection is not deterministic',
  fetch: 'pure modules do no I/O',
}

/** Global names used in a file, with properties where relevant (`Math.random`), but without property names and declarations. */
function findBanned(source: SourceFile, banned: Readonly<Record<string, string>>): string[] {
  const found: string[] = []
  const report = (node: ts.Node, name: string) => {
    if (Object.hasOwn(banned, name)) found.push(`${source.path}:${lineOf(source.tree, node)} ${name}: ${banned[name]}`)
  }
  visit(source.tree, (node) => {
    if (ts.isAwaitExpression(node) && Object.hasOwn(banned, 'Promise')) report(node, 'Promise')
    if (ts.isPropertyAccessExpression(node)) {
      report(
        node,
        node.name.text === 'localeCompare' || node.name.text === 'toLocaleString'
          ? node.name.text
          : node.getText(source.tree),
      )
    }
    if (ts.isIdentifier(node) && isFreeName(node)) report(node, node.text)
  })
  return found
}

function isFreeName(node: ts.Identifier): boolean {
  const { parent } = node
  // Testing for a Date, or naming its type, does not read the clock.
  const isTested = ts.isBinaryExpression(parent) && parent.operatorToken.kind === ts.SyntaxKind.InstanceOfKeyword
  if (node.text === 'Date' && (isTested || ts.isTypeReferenceNode(parent))) return false
  const isType = ts.isTypeReferenceNode(parent) || ts.isExpressionWithTypeArguments(parent)
  if (node.text === 'Promise' && isType) return false
  if (ts.isPropertyAccessExpression(parent)) return parent.expression === node
  if (ts.isPropertyAssignment(parent) || ts.isPropertySignature(parent))
    return 'initializer' in parent && parent.initializer === node
  const declares = ts.isMethodDeclaration(parent) || ts.isMethodSignature(parent) || ts.isPropertyDeclaration(parent)
  return !(declares && parent.name === node)
}

describe('pure folders', () => {
  it.each(PURE_MODULES)('%s has no clock, randomness, promises or I/O', (module) => {
    const sources = readSources(module).filter(({ path }) => path !== RECORDS_DRAWS)
    expect(sources.flatMap((source) => findBanned(source, bannedInPureModules))).toEqual([])
  })

  it.each(PURE_MODULES)('%s imports neither node: nor packages', (module) => {
    const violations = readSources(module).flatMap((source) =>
      source.imports
        .filter(({ specifier }) => !specifier.startsWith('.'))
        .filter(({ specifier }) => !(HASH_MODULES.includes(source.path) && specifier === 'node:crypto'))
        .map(({ specifier, line }) => `${source.path}:${line} imports ${specifier}: take it as a port`),
    )
    expect(violations).toEqual([])
  })
})

describe('folders that run in the simulator', () => {
  const exceptions: readonly { readonly path: string; readonly name: RegExp; readonly why: string }[] = [
    { path: 'src/client/grpc/auth-connection.ts', name: /./, why: 'real gRPC, which the simulator replaces' },
    { path: 'src/platform/runner/node', name: /./, why: 'real processes, which the simulator replaces' },
    {
      path: 'src/app/runtime/worker/functions/globals.ts',
      name: /process.hrtime/,
      why: 'wraps it, and does not call it',
    },
    {
      path: 'src/app/runtime/worker/functions/natural-values.ts',
      name: /performance.now/,
      why: "only for a workflow's code that has called it",
    },
    { path: 'src/client/real-ports.ts', name: /./, why: "the SDK's real clock and random numbers" },
    {
      path: 'src/testing/simulator/world/scheduler.ts',
      name: /setImmediate/,
      why: 'lets the promises of client code settle, in no virtual time',
    },
  ]
  const isExcepted = (found: string) => exceptions.some(({ path, name }) => found.startsWith(path) && name.test(found))

  it.each(PORT_MODULES)('%s gets time and randomness from its ports', (module) => {
    const found = readSources(module).flatMap((source) => findBanned(source, bannedEverywhere))
    expect(found.filter((each) => !isExcepted(each))).toEqual([])
  })
})

describe('the rule itself', () => {
  const text = [
    'export function now() { return Date.now() }',
    'const a = { Date: 1 }',
    'a.Date',
    'export async function f() { await g() }',
    'const b = "x".localeCompare("y")',
    'setTimeout(now, 5)',
  ].join('\n')
  const source = parseSource({ path: 'src/store/raft/example.ts', text })

  it('finds uses of globals, not properties of the same name', () => {
    const lines = findBanned(source, bannedInPureModules).map((line) => line.replace(/^[^:]+:/, '').replace(/:.*/, ''))
    expect(lines).toEqual(['1 Date.now', '1 Date', '4 Promise', '5 localeCompare', '6 setTimeout'])
  })

  it('names the replacement', () => {
    expect(findBanned(source, bannedEverywhere)).toContain(
      'src/store/raft/example.ts:1 Date.now: use the injected Clock',
    )
  })
})
