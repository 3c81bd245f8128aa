import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { stringify } from 'yaml'
import { root } from '../conventions/project.js'
import { editSources, parseMutant } from './mutant.js'
import { type MutantResult, verdictOf } from './report.js'
import { blackBox, exhaustive, properties, scenarios, scenariosBySimulation } from './test-suites.js'

function mutantOf(file: string, fields: object = {}) {
  const edits = [{ file, text: 'a', replacement: 'b' }]
  return parseMutant('bug.yaml', stringify({ breaks: 'a rule', standsFor: 'an outage', edits, ...fields }))
}

// Running a missing file fails, which would count as detecting every mutant. A missing title would detect none.
describe('the tests that run against mutants', () => {
  it.each([...scenarios, ...Object.values(scenariosBySimulation).flat(), ...properties, ...exhaustive])(
    '$file exists with the listed titles',
    ({ file, tests = [] }) => {
      const source = readFileSync(join(root, file), 'utf8')
      expect(tests.filter((title) => !source.includes(title))).toEqual([])
    },
  )

  it.each(blackBox.map(([program]) => program!))('%s exists', (program) => {
    expect(existsSync(join(root, program.replace(/\.js$/, '.ts')))).toBe(true)
  })
})

describe('a mutant', () => {
  it.each([
    ['src/store/raft/', undefined],
    ['src/app/model/entity/machine.ts', 'entities'],
    ['src/app/runtime/owner/', 'entities'],
    ['src/app/model/entity/shard-summary.ts', 'workflows'],
    ['src/platform/runner/', 'serverless'],
    ['src/app/model/workflow/', 'workflows'],
    ['src/app/model/consumer/', 'workflows'],
    ['src/app/runtime/drivers/runs/', 'workflows'],
    ['src/app/runtime/drivers/consumers/', 'workflows'],
  ])('in %s is assigned the simulation that runs that code', (path, simulation) => {
    expect(existsSync(join(root, path))).toBe(true)
    expect(mutantOf(path).simulation).toBe(simulation)
  })

  it('may name its simulation', () => {
    expect(mutantOf('src/store/raft/', { simulation: 'transactions' }).simulation).toBe('transactions')
  })

  it('may name a seed for --quick', () => {
    expect(mutantOf('a.ts').quickSeed).toBeNull()
    expect(mutantOf('a.ts', { quickSeed: 17 }).quickSeed).toBe(17)
  })

  it.each([{ simulation: 'other' }, { quickSeed: 'seed 17' }, { edits: [] }, { quick: 17 }])(
    'is rejected with %j',
    (fields) => {
      expect(() => mutantOf('a.ts', fields)).toThrow('bug.yaml is not a valid mutant')
    },
  )
})

describe('an edit', () => {
  const edit = (text: string) => editSources(root, [{ file: 'package.json', text, replacement: '$&' }])

  it('inserts its replacement literally', () => {
    expect(edit('"Apache-2.0"').get('package.json')).toContain('"license": $&,')
  })

  it.each([
    ['missing', 'no such text'],
    ['ambiguous', 'tools/run.mjs'],
  ])('fails if its text is %s', (_, text) => {
    expect(() => edit(text)).toThrow('expected exactly once')
  })
})

it('a run fails if too few mutants are detected, one is broken, or no mutant was selected', () => {
  const mutant = mutantOf('a.ts')
  const detected: MutantResult = {
    mutant,
    search: { detection: { by: 'seed', where: 'seed 1', message: '' }, seeds: 1, ms: 1 },
  }
  const missed: MutantResult = { mutant, search: { detection: null, seeds: 1, ms: 1 } }
  expect(verdictOf([detected], 1).hasPassed).toBe(true)
  expect(verdictOf([detected, missed], 0.5).hasPassed).toBe(true)
  expect(verdictOf([detected, missed], 1).hasPassed).toBe(false)
  expect(verdictOf([detected, { mutant, failure: 'does not apply' }], 0.5).hasPassed).toBe(false)
  expect(verdictOf([], 1).hasPassed).toBe(false)
})
