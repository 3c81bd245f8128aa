import { expect, it, onTestFinished } from 'vitest'
import { root } from '../conventions/project.js'
import { groupIntoRounds } from './killers.js'
import { readMutants } from './mutant.js'
import { runNode } from './run-node.js'
import { WorkingCopy } from './working-copy.js'

// A mutant often leaves a variable unused.
const OPTIONS = ['--noEmit', '--noUnusedLocals', 'false', '--noUnusedParameters', 'false']

// The runner does not check types. A mutant that calls a method by its former name would be killed for the wrong reason.
it('every mutant still compiles', async () => {
  const copy = new WorkingCopy(root)
  onTestFinished(() => copy.remove())
  const checkTypes = () =>
    runNode(['node_modules/typescript-native/bin/tsc', ...OPTIONS], { cwd: copy.folder, timeoutMs: 600_000 })
  const editLists = readMutants(root).map(({ edits }) => edits)
  for (const round of groupIntoRounds(editLists, (edits) => edits.map(({ file }) => file))) {
    expect.soft(await copy.withEdits(round.flat(), checkTypes)).toEqual({ code: 0, output: '' })
  }
})
