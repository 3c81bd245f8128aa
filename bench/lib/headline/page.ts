import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { scaleChart, scaleTable } from '../scale/report.js'
import { webhooksTable } from '../webhooks/report.js'
import { callersOf, functionFigures, headlineFigures, STORE_CALLERS, slowDiskFigures, storeFigure } from './figures.js'
import type { Environment, Recording, Recordings } from './recordings.js'
import type { Chart, ChartRenderer } from './svg.js'
import {
  headlineTable,
  latencyTable,
  rangesTable,
  slowDiskTable,
  summaryTable,
  summaryVersions,
  toMarkdown,
  workloadTable,
} from './tables.js'

const PAGE = 'reference/performance.md'

/**
 * Replaces the text between each `<!-- bench:NAME -->` and `<!-- /bench:NAME -->` of the performance page, and writes
 * its charts. A block whose part has no results becomes empty, so that it cannot keep older figures.
 */
export async function writePage(docsFolder: string, recordings: Recordings, render: ChartRenderer): Promise<void> {
  const charts = chartsOf(recordings)
  let page = await readFile(join(docsFolder, PAGE), 'utf8')
  for (const [name, text] of Object.entries(blocksOf(recordings, charts))) page = replaceBlock(page, name, text)
  for (const [name, chart] of Object.entries(charts)) await writeFile(join(docsFolder, imagePath(name)), render(chart))
  await writeFile(join(docsFolder, PAGE), page)
}

/** Returns the README with the main figures between its markers. */
export function withSummary(readme: string, recordings: Recordings): string {
  return replaceBlock(readme, 'summary', `${summaryVersions(recordings)}\n\n${toMarkdown(summaryTable(recordings))}`)
}

function chartsOf({ store, 'slow-disk': slowDisk, functions, scale }: Recordings): Record<string, Chart> {
  const charts: Record<string, Chart> = {}
  if (store !== undefined) {
    const figuresOf = (op: string) =>
      STORE_CALLERS.map((callers) => storeFigure(callersOf(callers), store.results, op, callers))
    charts.puts = { unit: 'Puts per second', figures: figuresOf('put') }
    charts.gets = { unit: 'Gets per second', figures: figuresOf('get') }
  }
  if (slowDisk !== undefined) {
    const { results } = slowDisk
    charts['slow-disk'] = { unit: `Puts per second, syncs +${results.delayMs} ms`, figures: slowDiskFigures(results) }
  }
  if (functions !== undefined)
    charts.functions = { unit: 'Runs per second', figures: functionFigures(functions.results, '') }
  if (scale !== undefined) charts.scale = scaleChart(scale.results)
  return charts
}

function blocksOf(recordings: Recordings, charts: Record<string, Chart>): Record<string, string | undefined> {
  const {
    store,
    'slow-disk': slowDisk,
    'state-size': stateSize,
    functions,
    large,
    ranges,
    scale,
    webhooks,
  } = recordings
  const image = (name: string, table = 'the headline table') =>
    `![${charts[name]!.unit}, as in ${table}](../${imagePath(name)})`
  return {
    headline: toMarkdown(headlineTable(recordings)),
    store: store && `${image('puts')}\n${image('gets')}\n\n${toMarkdown(latencyTable(store.results))}`,
    'slow-disk': slowDisk && `${image('slow-disk')}\n\n${toMarkdown(slowDiskTable(slowDisk.results))}`,
    'state-size': stateSize && toMarkdown(workloadTable(stateSize.results)),
    functions: functions && image('functions'),
    large: large && toMarkdown(workloadTable(large.results)),
    ranges: ranges && toMarkdown(rangesTable(ranges.results)),
    scale: scale && `${image('scale', 'the table below')}\n\n${toMarkdown(scaleTable(scale.results))}`,
    webhooks: webhooks && toMarkdown(webhooksTable(webhooks.results)),
    setup: describeSetup(recordings),
  }
}

function imagePath(name: string): string {
  return `images/performance-${name}.svg`
}

function replaceBlock(page: string, name: string, text: string | undefined): string {
  const opening = `<!-- bench:${name} -->`
  const closing = `<!-- /bench:${name} -->`
  const start = page.indexOf(opening)
  const end = page.indexOf(closing, start)
  if (start < 0 || end < 0) throw new Error(`the page must contain ${opening}, followed by ${closing}`)
  const content = text === undefined ? '\n' : `\n\n${text}\n\n`
  return page.slice(0, start + opening.length) + content + page.slice(end)
}

/** Parts can be measured again one at a time, so each environment is listed with its own commands. */
function describeSetup(recordings: Recordings): string {
  const commands = new Map<string, string[]>()
  for (const { environment, command } of Object.values<Recording>(recordings)) {
    const description = describeEnvironment(environment)
    commands.set(description, [...(commands.get(description) ?? []), command])
  }
  const paragraphs = [...commands].map(([description, lines]) => [description, '', '```sh', ...lines, '```'].join('\n'))
  const versions = comparedVersions(recordings)
  if (versions.length > 0) paragraphs.push(`The other systems were ${versions.join(', ')}.`)
  return paragraphs.join('\n\n')
}

function describeEnvironment(environment: Environment): string {
  const { date, version, commit, hasUncommittedChanges, node, cores, cpu, memoryGiB } = environment
  const build = `version ${version}, commit ${commit}${hasUncommittedChanges ? ' with uncommitted changes' : ''}`
  return `Measured on ${date} at ${build}, with Node ${node}, ${cores} cores (${cpu}) and ${memoryGiB} GiB of memory:`
}

/** Names only the systems that have figures, because an available one may have been skipped. */
function comparedVersions(recordings: Recordings): string[] {
  const compared = new Set<string>()
  for (const [part, recording] of Object.entries<Recording>(recordings)) {
    const values = headlineFigures({ [part]: recording }).flatMap((figure) => figure.values)
    for (const [name, version] of Object.entries(recording.environment.versions))
      if (values.some(({ system }) => system === name)) compared.add(`${name} ${version}`)
  }
  return [...compared]
}
