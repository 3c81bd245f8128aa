import { join } from 'node:path'
import { expect, it } from 'vitest'
import { editSources, readMutants } from '../mutants/mutant.js'
import { root } from './project.js'

it.each(readMutants(join(root, 'test', 'mutants')))('the mutant $name still applies to the sources', ({ edits }) => {
  expect(() => editSources(root, edits)).not.toThrow()
})
