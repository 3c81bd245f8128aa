import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { functionFigures } from '../../bench/lib/headline/figures.js'
import { withSummary, writePage } from '../../bench/lib/headline/page.js'
import { PART_NAMES } from '../../bench/lib/headline/parts.js'
import { RESULTS_FOLDER, type Recordings, readRecordings, saveRecording } from '../../bench/lib/headline/recordings.js'
import { layOut } from '../../bench/lib/headline/svg.js'
import { headlineTable } from '../../bench/lib/headline/tables.js'
import { root } from '../conventions/project.js'
import { environment, recordings } from './fixture.js'

const BLOCKS = [
  'headline',
  'store',
  'slow-disk',
  'state-size',
  'functions',
  'large',
  'ranges',
  'scale',
  'webhooks',
  'setup',
]
const TEMPLATE = BLOCKS.map((name) => `On ${name}.\n<!-- bench:${name} -->\nstale\n<!-- /bench:${name} -->\n`).join('')

let folder = ''
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'holdfast-page-'))
  await mkdir(join(folder, 'images'))
  await mkdir(join(folder, 'reference'))
})
afterEach(() => rm(folder, { recursive: true }))

async function write(results: Recordings, template = TEMPLATE): Promise<string> {
  const path = join(folder, 'reference/performance.md')
  await writeFile(path, template)
  await writePage(folder, results, ({ unit }) => unit)
  return readFile(path, 'utf8')
}

describe('the performance page', () => {
  it.each([
    ['three significant digits, beside another system', '| Puts/s, 64 callers | 6,460 | PostgreSQL 12,800 |'],
    ['no comparison that was not measured', '| Puts/s, 512 callers | 51,700 |  |'],
    ['no figure for rooms that missed their tick rate', '| Game rooms per core, on two runners | too slow |  |'],
    ['the latency of each store', '| put, 1 caller | 1.5 / 12.3 | 1.5 / 12.3 |'],
    ['the delay that was emulated', '| Puts/s with 2 ms added to each sync, 1 caller | 40 | PostgreSQL 30 |'],
    ['the latencies with that delay', '| p50 / p99, ms, with syncs +2 ms | Holdfast | PostgreSQL |'],
    ['the CPU time of a command on a large state', '| CPU µs per entity command, state of 50 KB | 30 | stateless 40 |'],
    ['the cold rate of runs', '| The same, in the first runs of new processes, 128 callers | 100 | DBOS 20 |'],
    ['a column for each number of ranges', '| memory of the largest node, MB | 50 | 150 |'],
    ['the versions of only those systems that have figures', 'The other systems were PostgreSQL 15.0, DBOS 5.0.0.'],
  ])('shows %s', async (_, line) => {
    expect((await write(recordings)).split('\n')).toContain(line)
  })

  it('keeps the text around the markers', async () => {
    expect((await write(recordings)).match(/^On [\w-]+\.$/gm)).toHaveLength(BLOCKS.length)
  })

  it('keeps no older figures, even of a part that has no results', async () => {
    expect(await write(recordings)).not.toContain('stale')
  })

  it('does not change when it is written again', async () => {
    const page = await write(recordings)
    expect(await write(recordings, page)).toBe(page)
  })

  it('shows exactly the charts that were written', async () => {
    const shown = (await write(recordings)).match(/performance-[\w-]+\.svg/g)!
    expect(shown.toSorted()).toEqual(await readdir(join(folder, 'images')))
  })

  it('says which part was measured on another build', async () => {
    const rooms = { ...recordings.rooms, environment: { ...environment, commit: 'ffff', hasUncommittedChanges: true } }
    const page = await write({ ...recordings, rooms })
    expect(page).toMatch(/commit ffff with uncommitted changes.*\n\n```sh\nnpm run bench -- rooms\n```/)
  })

  it('is refused if it lacks a marker', async () => {
    const template = TEMPLATE.replace('<!-- /bench:large -->', '')
    await expect(write(recordings, template)).rejects.toThrow('followed by <!-- /bench:large -->')
  })
})

it('the README shows the saved results, including those where Holdfast is slow', async () => {
  const readme = await readFile(join(root, 'README.md'), 'utf8')
  expect(readme).toBe(withSummary(readme, await readRecordings(RESULTS_FOLDER, PART_NAMES)))
  expect(readme).toMatch(/^\| Gets\/s, 1 caller .*PostgreSQL/m)
  expect(readme).toMatch(/^\| Puts\/s, .*100 ranges/m)
  expect(readme).toMatch(/^\| Webhook service, events\/s .*DBOS/m)
})

describe("the README's table", () => {
  const summaryOf = (results: Recordings) => withSummary('<!-- bench:summary --><!-- /bench:summary -->', results)
  const older = { ...environment, version: '1.1.0' }

  it('names the versions that were measured', () => {
    expect(summaryOf(recordings)).toContain('These figures are of Holdfast 1.2.3, on Node 20.0.0.')
  })

  it('names an older version too, if a row is from it', () => {
    const store = { ...recordings.store, environment: older }
    expect(summaryOf({ ...recordings, store })).toContain('Holdfast 1.1.0 and 1.2.3,')
  })

  it('ignores the version of a part that it does not show', () => {
    const rooms = { ...recordings.rooms, environment: older }
    expect(summaryOf({ ...recordings, rooms })).toContain('Holdfast 1.2.3,')
  })
})

it('a workload that a benchmark has renamed is an error, not a gap in the table', () => {
  const functions = { ...recordings.functions, results: [{ callers: 1, results: [] }] }
  expect(() => headlineTable({ functions })).toThrow('no figure for "Workflow function runs/s, 1 caller"')
})

it('saving a part keeps the results of the others', async () => {
  const { store, rooms } = recordings
  await saveRecording(folder, 'store', store)
  await saveRecording(folder, 'rooms', rooms)
  expect(await readRecordings(folder, ['store', 'rooms', 'large'])).toEqual({ store, rooms })
})

it('each panel of a chart names its unit, and has bars from zero', () => {
  const { option } = layOut({ unit: 'Runs per second', figures: functionFigures(recordings.functions.results, '') })
  expect(option).toMatchObject({
    title: [{ text: 'Runs per second, 1 caller' }, { text: 'Runs per second, 128 callers' }],
    xAxis: [{ min: 0 }, { min: 0 }],
    yAxis: [{ data: ['Holdfast', 'DBOS'] }, { data: ['Holdfast', 'DBOS'] }],
    series: [{ data: [{ value: 50 }, { value: 90 }] }, { data: [{ value: 500 }, { value: 100 }] }],
  })
})
