// Runs the benchmarks behind the performance page, each in its own process, and saves their results.
import { messageOf, runCommand, UsageError } from '../jepsen-like-tests/runner/command.js'
import { InterruptedError, measurePart } from './lib/headline/measure.js'
import { FURTHER_PARTS, HEADLINE_PARTS, PART_NAMES, type PartName } from './lib/headline/parts.js'
import { RESULTS_FOLDER, readRecordings, saveRecording } from './lib/headline/recordings.js'
import { headlineTable } from './lib/headline/tables.js'
import { printTable } from './lib/report.js'

await runCommand(
  {
    name: 'bench -- headline',
    about:
      'Measures the headline table of the performance page, beside etcd, Valkey and PostgreSQL if they are installed,\n' +
      'and DBOS and Colyseus, which are installed into .holdfast/peers. Needs Linux and an idle machine. Takes about\n' +
      '20 minutes, and nine more for each further round. `npm run bench -- page` writes the results into the page.',
    settings: {
      only: { value: HEADLINE_PARTS.join(), about: `parts to measure; the page also has ${FURTHER_PARTS.join()}` },
      rounds: { value: 1, min: 1, max: 9, about: 'number of rounds; parts with short rounds run more of them' },
      results: { value: RESULTS_FOLDER, about: 'folder for the results, with one JSON file for each part' },
    },
    // Each benchmark has its own, much lower limit.
    secondsMax: ({ rounds }) => 6 * 3_600 * rounds,
  },
  async ({ only, rounds, results: folder }, scope) => {
    const measured: PartName[] = []
    const failed: PartName[] = []
    for (const part of parseParts(only)) {
      try {
        await saveRecording(folder, part, await measurePart(part, rounds, scope))
        measured.push(part)
      } catch (error) {
        if (error instanceof InterruptedError) throw error
        console.error(`${part} failed: ${messageOf(error)}`)
        failed.push(part)
      }
    }
    // The folder's other results may come from another machine, so they are not shown beside these.
    const { headings, rows } = headlineTable(await readRecordings(folder, measured))
    if (rows.length > 0) printTable(headings, rows)
    if (failed.length > 0) throw new Error(`some parts failed; repeat them with --only ${failed.join()}`)
    return null
  },
)

function parseParts(names: string): PartName[] {
  return names.split(',').map((name) => {
    const part = PART_NAMES.find((each) => each === name)
    if (part === undefined) throw new UsageError(`--only: expected some of ${PART_NAMES.join(', ')}, got ${name}`)
    return part
  })
}
