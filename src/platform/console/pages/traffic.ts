/** The requests, failures and latency of an app as a whole. */

import { hostLabel } from '../../../app/model/entity/shard/host-name.js'
import { FAILURE_RULE } from '../../../app/runtime/base/failure-window.js'
import { Counts } from '../activity/counts.js'
import { type ActivityHistory, type Group, HISTORY_MS, SLOT_MS, type Slot } from '../activity/history.js'
import { callsText, failedShareText, latencyText, rateText, toneOfFailures, UNKNOWN } from '../activity/text.js'
import { type FinishedChart, finishedCharts } from '../charts.js'
import { type Content, type Html, html } from '../html.js'
import { dim, duration, note, PATHS, tiles, urlOf } from '../layout.js'

/** After this time, at least two readings have failed. */
const STALE_MS = 3 * SLOT_MS
const SHORTEST_AXIS_MS = 120_000
const SPARKLINE = { bars: 60, height: 24 }

/** The tiles and charts at the top of an app's page. */
export function trafficOverview(app: string, history: ActivityHistory): Content {
  const { seconds, requests } = recentRequests(history)
  const sortedBy = (sort: string) => `${urlOf(PATHS.app, { app, sort })}#section-operations`
  const { refused } = requests.outcomes
  return [
    incompleteNote(history),
    tiles([
      { label: 'Requests, last 5 min', value: rateText(requests.total, seconds), url: sortedBy('rate') },
      {
        label: 'Failed',
        value: seconds === 0 ? UNKNOWN : failedShareText(requests),
        tone: toneOfFailures(requests),
        url: sortedBy('failed'),
      },
      {
        label: 'Refused',
        value: seconds === 0 ? UNKNOWN : callsText(refused),
        tone: refused > 0 && 'warn',
        url: sortedBy('refused'),
      },
      { label: 'Latency, p95', value: latencyText(requests.quantileMs(0.95)), url: sortedBy('p95') },
    ]),
    finishedCharts(trafficCharts(history)),
  ]
}

/** The rate, failures, p95 and last hour of an app, for its row on the overview. */
export function trafficCells(history: ActivityHistory | null): Content[] {
  const unknown = [UNKNOWN, UNKNOWN, UNKNOWN, null]
  if (history === null || isStale(history)) return unknown
  const { seconds, requests } = recentRequests(history)
  if (seconds === 0) return unknown
  return [
    rateText(requests.total, seconds),
    failuresCell(requests),
    latencyText(requests.quantileMs(0.95)),
    sparkline(history),
  ]
}

export function failuresCell(counts: Counts): Content {
  if (counts.outcomes.failed === 0) return dim('0')
  return html`<span class="figure ${toneOfFailures(counts)}">${callsText(counts.outcomes.failed)}</span> ${dim(failedShareText(counts))}`
}

export function trafficCharts(history: ActivityHistory): FinishedChart[] {
  const groups = requestGroups(history)
  const nowMs = Math.max(Date.now(), history.latest?.atMs ?? 0)
  // The slot of this moment may have no reading yet, and the legend shows the last value.
  const lastMs = isStale(history) ? nowMs : (history.latest?.atMs ?? nowMs)
  // A point is at the end of its slot. So the axis begins a slot earlier, to have room for a deploy in the first one.
  const earliestMs = Math.min(lastMs - SHORTEST_AXIS_MS, ...history.slots.keys()) - SLOT_MS
  const firstMs = Math.max(nowMs - HISTORY_MS, earliestMs)
  const starts: number[] = []
  for (let startMs = Math.ceil(firstMs / SLOT_MS) * SLOT_MS; startMs < lastMs; startMs += SLOT_MS) starts.push(startMs)
  const slots = starts.map((startMs) => history.slots.get(startMs))
  const times = starts.map((startMs) => Math.min(startMs + SLOT_MS, lastMs) / 1_000)

  const values = (measure: (slot: Slot) => number | null) =>
    slots.map((slot) => (slot === undefined || slot.coveredMs === 0 ? null : rounded(measure(slot))))
  const rates = (ofGroups: readonly Group[], select: (outcomes: Counts['outcomes']) => number) =>
    values((slot) => (1_000 * select(countsOf([slot], ofGroups).outcomes)) / slot.coveredMs)
  const latency = (quantile: number) => values((slot) => countsOf([slot], groups).quantileMs(quantile))
  const served = groups.filter((group) => group !== 'no host')
  const failing = [...new Set(slots.flatMap((slot) => [...(slot?.groups.keys() ?? [])]))].sort()
  const failures = withoutZeros(failing.map((group) => [group, rates([group], ({ failed }) => failed)]))

  const marks = history.marks.map(({ atMs, label }) => ({ time: atMs / 1_000, label }))
  const shared = { times, marks, sleeps: sleepsOf(slots, times) }
  const subject = groups.includes('requests') ? 'HTTP and sockets' : 'commands and views'
  return [
    {
      ...shared,
      title: 'Requests',
      unit: `per second, ${subject}`,
      series: {
        ok: rates(served, ({ ok }) => ok),
        ...withoutZeros([
          ...(['rejected', 'refused', 'failed'] as const).map(
            (outcome): Series => [outcome, rates(served, (outcomes) => outcomes[outcome])],
          ),
          ['no host', rates(['no host'], ({ failed, refused }) => failed + refused)],
        ]),
      },
    },
    {
      ...shared,
      title: 'Failures',
      unit: 'per second, by kind of operation',
      series: Object.keys(failures).length > 0 ? failures : { all: values(() => 0) },
    },
    {
      ...shared,
      title: 'Latency',
      unit: `milliseconds, ${subject}`,
      series: { p50: latency(0.5), p95: latency(0.95), p99: latency(0.99) },
    },
  ]
}

type Series = readonly [label: string, values: readonly (number | null)[]]

function withoutZeros(series: readonly Series[]): FinishedChart['series'] {
  return Object.fromEntries(series.filter(([, values]) => values.some((value) => value !== null && value > 0)))
}

function rounded(value: number | null): number | null {
  return value === null ? null : Number(value.toPrecision(3))
}

/** `times` has the end of each slot. */
function sleepsOf(slots: readonly (Slot | undefined)[], times: readonly number[]): FinishedChart['sleeps'] {
  const sleeps: [from: number, to: number][] = []
  for (const [at, to] of times.entries()) {
    const slot = slots[at]
    if (slot === undefined || slot.coveredMs === 0 || !slot.isAsleep || slot.groups.size > 0) continue
    const from = times[at - 1] ?? to
    const last = sleeps.at(-1)
    if (last?.[1] === from) last[1] = to
    else sleeps.push([from, to])
  }
  return sleeps
}

/** An app that has had no visitors is called through the SDK, so its requests are its commands and views. */
function requestGroups({ slots }: ActivityHistory): readonly Group[] {
  const hasVisitors = [...slots.values()].some(({ groups }) => groups.has('requests') || groups.has('no host'))
  return hasVisitors ? ['requests', 'no host'] : ['commands', 'views']
}

function countsOf(slots: readonly Slot[], groups: readonly Group[]): Counts {
  return Counts.sum(slots.flatMap((slot) => groups.map((group) => slot.groups.get(group))))
}

function recentRequests(history: ActivityHistory) {
  const { seconds, slots } = history.summarize(FAILURE_RULE.windowMs)
  return { seconds, requests: countsOf(slots, requestGroups(history)) }
}

function isStale({ latest }: ActivityHistory): boolean {
  return latest === undefined || Date.now() - latest.atMs > STALE_MS
}

function incompleteNote(history: ActivityHistory): Content {
  const { latest } = history
  if (latest === undefined) return note('busy', 'The console has not been able to read the counters of this app yet.')
  if (isStale(history))
    return note('warn', html`The counters of this app were last read ${duration(Date.now() - latest.atMs)} ago.`)
  const [first, ...others] = latest.silentHosts
  if (first === undefined) return null
  const hosts = `${hostLabel(first.source)}${others.length > 0 ? ` and ${others.length} more` : ''}`
  return note('warn', `The latest figures lack ${hosts}, because ${first.reason}.`)
}

/** One bar for each minute, with its failures at the bottom. */
function sparkline(history: ActivityHistory): Html {
  const { bars, height } = SPARKLINE
  const groups = requestGroups(history)
  const barOf = (ms: number) => Math.floor(ms / (HISTORY_MS / bars))
  const firstBar = barOf(Date.now()) - bars + 1
  const slots = Array.from({ length: bars }, (): Slot[] => [])
  for (const [startMs, slot] of history.slots) slots[barOf(startMs) - firstBar]?.push(slot)
  const rates = slots.map((ofBar) => {
    const { total, outcomes } = countsOf(ofBar, groups)
    const coveredMs = ofBar.reduce((sum, slot) => sum + slot.coveredMs, 0) || Number.POSITIVE_INFINITY
    return { all: total / coveredMs, failed: outcomes.failed / coveredMs }
  })
  const highest = Math.max(...rates.map(({ all }) => all))
  const path = (part: 'all' | 'failed') =>
    rates.map(
      (rate, at) => rate[part] > 0 && `M${at} ${height}v-${Math.ceil((height * rate[part]) / highest)}h.7V${height}z`,
    )
  return html`<svg class="sparkline" viewBox="0 0 ${bars} ${height}" preserveAspectRatio="none" role="img" aria-label="Requests and failures in the last hour"><path d="${path('all')}"/><path class="bad" d="${path('failed')}"/></svg>`
}
