import { describe, expect, it } from 'vitest'
import { stringify } from 'yaml'
import { root } from '../conventions/project.js'
import { outcomeOf } from './killers.js'
import { editSources, parseMutant } from './mutant.js'
import { filesOf } from './test-files.js'

it.each([
  { killedBy: { simulation: 'other', seed: 1 } },
  { killedBy: { test: 'test/a' } },
  { edits: [] },
  { seed: 17 },
])('a mutant is rejected with %j', (fields) => {
  const edits = [{ file: 'a.ts', text: 'a', replacement: 'b' }]
  const yaml = stringify({ breaks: 'a rule', standsFor: 'an outage', edits, ...fields })
  expect(() => parseMutant('bug.yaml', yaml)).toThrow('bug.yaml is not a valid mutant')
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

describe('a killer', () => {
  it.each([
    ['test/mutants/runner', 'inserts its replacement literally', ['test/mutants/runner.test.ts']],
    ['test/mutants/runner', 'fails if its text is missing', ['test/mutants/runner.test.ts']],
    ['test/mutants/compilation', 'every mutant still compiles', ['test/mutants/compilation.full.test.ts']],
    ['test/mutants/runner', 'inserts its replacement', []],
    ['test/mutants/missing', 'inserts its replacement literally', []],
  ])('in %s with the title "%s" is found in %j', (test, title, files) => {
    expect(filesOf({ test, title })).toEqual(files)
  })

  const killer = { test: 'test/a', title: 'holds' }
  it.each([
    ['passed', 'its test passes', [{ ...killer, error: null }]],
    ['failed', 'an assertion fails', [{ ...killer, error: 'AssertionError: expected 1 to be 2' }]],
    ['inconclusive', 'no test has run', []],
    ['inconclusive', 'only another test fails', [{ ...killer, title: 'also holds', error: 'AssertionError' }]],
    ['inconclusive', 'its test times out', [{ ...killer, error: 'Error: Test timed out in 5ms.' }]],
    ['inconclusive', 'the mutant uses an unknown name', [{ ...killer, error: 'ReferenceError: x is not defined' }]],
  ])('counts as %s if %s', (status, _, results) => {
    expect(outcomeOf(killer, results).status).toBe(status)
  })
})
