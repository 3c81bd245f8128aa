import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { root } from '../conventions/project.js'
import { type Mutant, readMutants } from './mutant.js'
import { WorkingCopy } from './working-copy.js'

it('every mutant still compiles', async () => {
  const copy = new WorkingCopy(root)
  onTestFinished(() => copy.remove())
  const mutants = readMutants(join(root, 'test', 'mutants'))
  for (const round of groupIntoRounds(mutants)) expect.soft(await copy.apply(...round)).toBeNull()
})

/** Groups mutants that edit different files, so that one compilation checks a whole group. */
function groupIntoRounds(mutants: readonly Mutant[]): Mutant[][] {
  const filesOf = ({ edits }: Mutant) => edits.map(({ file }) => file)
  const rounds: Mutant[][] = []
  for (const mutant of mutants) {
    const files = filesOf(mutant)
    const free = rounds.find((round) => !round.flatMap(filesOf).some((file) => files.includes(file)))
    if (free === undefined) rounds.push([mutant])
    else free.push(mutant)
  }
  return rounds
}
