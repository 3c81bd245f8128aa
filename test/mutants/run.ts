import { Command, Option } from 'commander'
import { root } from '../conventions/project.js'
import { type Outcome, runKiller, runKillers } from './killers.js'
import { type Killer, type Mutant, readMutants, recordKiller, SIMULATIONS, type Simulation } from './mutant.js'
import { findSeed, findTest } from './search.js'
import { WorkingCopy } from './working-copy.js'

const command = new Command('npm run sim -- mutants')
  .description(
    'Applies each mutant (a deliberate bug) to a copy of this checkout, and runs the test or seed that it names. ' +
      'That killer must fail with the mutant, and pass without it.',
  )
  .argument('[name...]', 'only these mutants')
  .option('--find', 'find and record a new killer for each mutant that is not killed')
  .addOption(
    new Option('--tests <text>', 'find it in test files whose path contains this text').implies({ find: true }),
  )
  .addOption(
    new Option('--simulation <name>', 'find it among the seeds of this simulation')
      .choices(Object.keys(SIMULATIONS))
      .implies({ find: true })
      .conflicts('tests'),
  )
  .parse()
const options = command.opts<{ find?: true; tests?: string; simulation?: Simulation }>()

await main()

async function main(): Promise<void> {
  const mutants = selectMutants(command.args)
  const killers = mutants.flatMap(({ killedBy }) => killedBy ?? [])
  const copy = new WorkingCopy(root)
  console.log('running the killers on unmutated code')
  const baselines = await runKillers(copy.folder, killers)

  const survivors: string[] = []
  for (const mutant of mutants) {
    const { isKilled, reason } = await check(copy, mutant, baselines)
    console.log(`${isKilled ? 'killed' : 'NOT KILLED'} ${mutant.name}: ${reason}`)
    if (isKilled) continue
    const isReplaced = options.find && (await maybeReplaceKiller(copy, mutant))
    if (!isReplaced) survivors.push(mutant.name)
  }

  console.log(`${mutants.length - survivors.length} of ${mutants.length} mutants killed`)
  if (survivors.length === 0) return
  const advice = options.find ? 'Write the missing tests, and then run' : 'To find new killers, run'
  command.error(`${advice}: ${command.name()} --find ${survivors.join(' ')}`)
}

function selectMutants(names: readonly string[]): readonly Mutant[] {
  const all = readMutants(root)
  if (names.length === 0) return all
  return names.map(
    (name) => all.find((mutant) => mutant.name === name) ?? command.error(`there is no test/mutants/${name}.yaml`),
  )
}

async function check(
  copy: WorkingCopy,
  { killedBy, edits }: Mutant,
  baselines: ReadonlyMap<Killer, Outcome>,
): Promise<{ isKilled: boolean; reason: string }> {
  if (killedBy === undefined) return { isKilled: false, reason: 'it names no killer' }
  const baseline = baselines.get(killedBy)!
  if (baseline.status !== 'passed') {
    return { isKilled: false, reason: `its killer does not pass on unmutated code: ${baseline.message}` }
  }
  const outcome = await copy
    .withEdits(edits, () => runKiller(copy.folder, killedBy))
    // A mutant that no longer applies must not end the run.
    .catch(({ message }: Error): Outcome => ({ status: 'inconclusive', message }))
  if (outcome.status === 'passed') return { isKilled: false, reason: 'its killer passes' }
  return { isKilled: outcome.status === 'failed', reason: outcome.message }
}

async function maybeReplaceKiller(copy: WorkingCopy, mutant: Mutant): Promise<boolean> {
  const { tests = '', simulation } = options
  const killer = await (simulation === undefined ? findTest(copy, mutant, tests) : findSeed(copy, mutant, simulation))
  if (killer === null) return false
  recordKiller(root, mutant.name, killer)
  console.log(`  recorded ${JSON.stringify(killer)}`)
  return true
}
