import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it, onTestFinished } from 'vitest'
import { type Mutant, readMutants } from '../mutants/mutant.js'
import { WorkingCopy } from '../mutants/working-copy.js'
import { root } from './project.js'

const run = promisify(execFile)
const mutants = readMutants(join(root, 'test', 'mutants'))

describe('a mutant', () => {
  it.each(mutants.map((mutant) => [mutant.name, mutant.path]))('%s still applies to the sources', async (_, path) => {
    // Ignores a git checkout that contains this folder.
    const env = { ...process.env, GIT_CEILING_DIRECTORIES: dirname(root) }
    await expect(run('git', ['apply', '--check', path], { cwd: root, env })).resolves.toBeDefined()
  })

  it('still compiles', async () => {
    const copy = new WorkingCopy(root)
    onTestFinished(() => copy.remove())
    for (const round of rounds()) expect.soft(await copy.apply(...round)).toBeNull()
  })
})

/** Groups mutants that patch different files, so that one compilation checks a whole group. */
function rounds(): Mutant[][] {
  const filesOf = ({ path }: Mutant): string[] => readFileSync(path, 'utf8').match(/^\+\+\+ .*/gm) ?? []
  const all: Mutant[][] = []
  for (const mutant of mutants) {
    const files = filesOf(mutant)
    const free = all.find((round) => !round.flatMap(filesOf).some((file) => files.includes(file)))
    if (free === undefined) all.push([mutant])
    else free.push(mutant)
  }
  return all
}
