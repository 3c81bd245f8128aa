import { describe, expect, it } from 'vitest'
import { editSources, readMutants } from '../mutants/mutant.js'
import { filesOf } from '../mutants/test-files.js'
import { root } from './project.js'

describe.each(readMutants(root))('the mutant $name', ({ name, edits, killedBy }) => {
  it('still applies to the sources', () => {
    expect(() => editSources(root, edits)).not.toThrow()
  })

  it('names a killer that exists', () => {
    const exists = killedBy !== undefined && ('seed' in killedBy || filesOf(killedBy).length > 0)
    expect(exists, `correct its killedBy, or run: npm run sim -- mutants --find ${name}`).toBe(true)
  })
})
