import { LOG_AHEAD_MS, SLEW } from '../common/base/hlc.js'
import type { NodeReport } from './status.js'

const UNITS = [
  ['days', 86_400_000],
  ['hours', 3_600_000],
  ['minutes', 60_000],
] as const

/** Describes what is wrong with the clocks of a cluster, for the CLI and the console. */
export function clockProblems(nodes: readonly NodeReport[]): { title: string; advice: string }[] {
  const readings = nodes.flatMap(({ id, clocks }) => (clocks === undefined ? [] : { id, ...clocks }))
  const problems = readings
    .filter(({ ownMs, medianMs }) => Math.abs(ownMs - medianMs) > LOG_AHEAD_MS)
    .map(({ id, ownMs, medianMs }) => ({
      title: `The clock of node ${id} is ${roughly(Math.abs(ownMs - medianMs))} ${ownMs > medianMs ? 'ahead' : 'behind'}`,
      advice: 'Synchronize the clocks of all nodes.',
    }))
  const leadMs = Math.max(0, ...readings.map(({ versionMs, medianMs }) => versionMs - medianMs))
  if (leadMs <= LOG_AHEAD_MS) return problems
  const title = `The cluster's time is ${roughly(leadMs)} ahead of the nodes' clocks`
  const advice = `If the clocks are right now, it runs slow until they catch up, in ${roughly(leadMs / SLEW)}. See docs/reference/troubleshooting.md.`
  return [...problems, { title, advice }]
}

function roughly(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, each]) => ms >= 2 * each) ?? ['seconds', 1_000]
  return `${Math.round(ms / unitMs)} ${unit}`
}
