// Writes the saved results into the performance page, so that nobody copies a figure by hand.
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { THIS_BUILD } from '../jepsen-like-tests/cluster/builds.js'
import { runCommand, UsageError } from '../jepsen-like-tests/runner/command.js'
import { withSummary, writePage } from './lib/headline/page.js'
import { PART_NAMES } from './lib/headline/parts.js'
import { RESULTS_FOLDER, readRecordings } from './lib/headline/recordings.js'
import { loadChartRenderer } from './lib/headline/svg.js'

await runCommand(
  {
    name: 'bench -- page',
    about:
      'Writes the results of `npm run bench -- headline` into docs/reference/performance.md and the README,\n' +
      'and draws the charts. It measures nothing. ECharts is installed into .holdfast/peers.',
    settings: { results: { value: RESULTS_FOLDER, about: 'folder of the results' } },
    secondsMax: () => 600,
  },
  async ({ results: folder }) => {
    const recordings = await readRecordings(folder, PART_NAMES)
    const missing = PART_NAMES.filter((part) => recordings[part] === undefined)
    if (missing.length === PART_NAMES.length)
      throw new UsageError(`${folder} has no results: run \`npm run bench -- headline\` first`)
    await writePage(join(THIS_BUILD.root, 'docs'), recordings, await loadChartRenderer())
    const readme = join(THIS_BUILD.root, 'README.md')
    await writeFile(readme, withSummary(await readFile(readme, 'utf8'), recordings))
    console.log("wrote docs/reference/performance.md, its charts and the README's table")
    if (missing.length > 0) console.log(`it lacks the results of: npm run bench -- headline --only ${missing.join()}`)
    return null
  },
)
