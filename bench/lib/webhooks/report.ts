import { formatValue } from '../headline/figures.js'
import type { Table } from '../headline/tables.js'
import { median, printTable } from '../report.js'
import { formatRatio } from '../rounds.js'
import { cpuMsEach, cpuMsEachWithDeletion, FIGURES } from './figures.js'
import type { SystemResult, WebhookResults } from './results.js'

export function webhooksTable(results: WebhookResults): Table {
  return {
    headings: ['Measurement', ...results.map(({ name }) => name)],
    rows: Object.entries(FIGURES).map(([label, figure]) => [
      label,
      ...results.map((each) => formatValue(figure(each))),
    ]),
  }
}

export function printWebhooks(results: WebhookResults): void {
  const { headings, rows } = webhooksTable(results)
  printTable(headings, rows)
  for (const { name, events, refusals, repeats } of results) {
    console.log(`${name} has delivered ${events} events, with ${repeats} repeats`)
    for (const [reason, count] of Object.entries(refusals))
      console.log(`it has refused ${count} requests with ${reason}`)
  }
  const [ours, ...others] = results
  if (ours !== undefined) for (const theirs of others) printRatios(ours, theirs)
}

function printRatios(ours: SystemResult, theirs: SystemResult): void {
  const ratios = ours.warm.map((phase, round) => cpuMsEach(phase) / cpuMsEach(theirs.warm[round]!))
  const ratio = { to: theirs.name, median: median(ratios), min: Math.min(...ratios), max: Math.max(...ratios) }
  console.log(`warm, ${ours.name} takes ${formatRatio(ratio)} of the CPU time of ${theirs.name}`)
  console.log(`with the deletion, it takes ${(cpuMsEachWithDeletion(ours) / cpuMsEachWithDeletion(theirs)).toFixed(2)}`)
}
