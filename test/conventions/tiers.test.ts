import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { describe, expect, it } from 'vitest'
import { overBudget } from '../support/budget-reporter.js'
import { describeOmissions } from '../support/omissions-reporter.js'
import { filesUnder, lineOf, parseSource, readSource, root, type SourceFile, visit } from './project.js'

it.each([
  [[], { tier: undefined, showsBudgets: false, vitestArgs: [] }],
  [['test/cli'], { tier: undefined, showsBudgets: false, vitestArgs: ['test/cli'] }],
  [['slow', '--budgets', 'test/cli'], { tier: 'slow', showsBudgets: true, vitestArgs: ['test/cli'] }],
])('npm test reads the arguments %j', async (args, expected) => {
  const { parseArguments } = await import(join(root, 'tools/lib/tests.mjs'))
  expect(parseArguments(args)).toEqual(expected)
})

it.each([
  [{}, 'default', 'firstCases'],
  [{ tier: 'regular' }, 'regular', 'everyBehaviour'],
  [{ tier: 'slow' }, 'slow', 'everyBehaviour'],
  [{ tier: 'all' }, 'all', 'everyBehaviour'],
  [{ tier: 'full' }, 'full', 'everySeed'],
  [{ title: 'a title' }, 'default', 'everySeed'],
  [{ filters: ['test/cli'] }, 'all', 'everySeed'],
  [{ filters: ['test/cli'], tier: 'slow' }, 'slow', 'everySeed'],
  [{ filters: ['test/cli/dev-loop.full.test.ts'] }, 'full', 'everySeed'],
])('a run with %j has the tier %s and the cases %s', async (request, tier, cases) => {
  const { selectTests } = await import(join(root, 'tools/lib/tiers.mjs'))
  expect(selectTests({ filters: [], ...request })).toEqual({ tier, cases })
})

it.each([
  [{ cases: 0, seeds: 0, files: [] }, null],
  [{ cases: 0, seeds: 1, files: [] }, 'Left 1 seed to "npm test -- full"'],
  [
    { cases: 7, seeds: 2, files: ['a.slow.test.ts', 'b.full.test.ts', 'c.full.test.ts'] },
    'Left 7 cases and 1 file to "npm test -- all", and 2 seeds and 2 files to "npm test -- full"',
  ],
])('a run that has left out %j says: %s', (omissions, line) => {
  expect(describeOmissions(omissions)).toBe(line)
})

it('lists the files that exceed the budget of their own tier', () => {
  const lines = overBudget([
    { path: 'a.slow.test.ts', seconds: 61 },
    { path: 'b.slow.test.ts', seconds: 59 },
    { path: 'c.test.ts', seconds: 59 },
    { path: 'd.test.ts', seconds: 1 },
  ])
  expect(lines).toEqual(['   61.0 s of 60 s  a.slow.test.ts', '   59.0 s of 10 s  c.test.ts'])
})

it('starts only files first that exist', async () => {
  const { LONGEST } = await import(join(root, 'tools/lib/tiers.mjs'))
  expect(LONGEST.filter((path: string) => !existsSync(join(root, path)))).toEqual([])
})

const TIER_WORDS = /isFullVolume|sampleSeeds|expensive\(|HOLDFAST_TIER|inject\('cases'/

describe('every behaviour runs in .ci/run:', () => {
  it('no test depends on the tier, except for its seeds and sizes', () => {
    // Searching the text first is much faster than visiting every syntax tree.
    const suspects = ['test', 'jepsen-like-tests']
      .flatMap((folder) => filesUnder(folder, '.ts'))
      .filter((path) => !path.startsWith('test/support/') && TIER_WORDS.test(readFileSync(join(root, path), 'utf8')))
    expect(suspects.map(readSource).flatMap(findSampling)).toEqual([])
  })

  it.each([
    'it.each(isFullVolume ? FAULTS : FAULTS.slice(0, 1))',
    "if (isFullVolume) it('survives a power cut', () => {})",
    "it.runIf(isFullVolume)('survives a power cut', () => {})",
    "const faults = process.env.HOLDFAST_TIER === 'full' ? ALL : FEW",
    "const faults = inject('cases') === 'everySeed' ? ALL : FEW",
    "it.each(sampleSeeds([1, 3]))('works with %i nodes', () => {})",
    "expensive(it).each(FAULTS)('survives %s', () => {})",
  ])('the check finds %s in a slow file', (text) => {
    expect(findSampling(parseSource({ path: 'test/a.slow.test.ts', text }))).toHaveLength(1)
  })
})

/** Returns a line for each place in a file that could hide a behaviour from `.ci/run`. */
function findSampling({ path, tree }: SourceFile): string[] {
  const problems: string[] = []
  visit(tree, (node) => {
    const problem = problemAt(node, path)
    if (problem !== null) problems.push(`${path}:${lineOf(tree, node)}: ${problem}`)
  })
  return problems
}

function problemAt(node: ts.Node, path: string): string | null {
  if (!ts.isIdentifier(node) || ts.isImportSpecifier(node.parent)) return null
  const { parent } = node
  switch (node.text) {
    case 'isFullVolume':
      if (path.endsWith('.full.test.ts')) return 'isFullVolume is always true in a full file'
      return choosesNumber(parent) ? null : 'isFullVolume may only choose between two numbers; use it.each for cases'
    case 'sampleSeeds':
      return isTableOfSeeds(parent) ? null : "write it.each(sampleSeeds(...)), with 'seed %i' in the title"
    case 'expensive':
      return ts.isCallExpression(parent) && /\.(slow|full)\.test\.ts$/.test(path) ? 'use plain it.each here' : null
    case 'HOLDFAST_TIER':
      return ts.isPropertyAccessExpression(parent) ? 'use expensive, sampleSeeds or isFullVolume' : null
    case 'inject':
      return parent.getText() === "inject('cases')" ? 'use expensive or sampleSeeds' : null
    default:
      return null
  }
}

function choosesNumber(node: ts.Node): boolean {
  return ts.isConditionalExpression(node) && ts.isNumericLiteral(node.whenTrue) && ts.isNumericLiteral(node.whenFalse)
}

/** In `it.each(sampleSeeds(seeds))(title, body)`, the call with the title is two levels above that of `sampleSeeds`. */
function isTableOfSeeds(call: ts.Node): boolean {
  const test = call.parent.parent
  return test !== undefined && ts.isCallExpression(test) && /seed %i/.test(test.arguments[0]?.getText() ?? '')
}
