import { expect, it } from 'vitest'
import { editSources, readMutants } from '../mutants/mutant.js'
import { root } from './project.js'

it.each(readMutants(root))('the mutant $name still applies to the sources', ({ edits }) => {
  expect(() => editSources(root, edits)).not.toThrow()
})
