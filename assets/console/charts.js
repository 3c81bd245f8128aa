// Draws the charts. A page opens with the console's recent samples, and each refresh brings one more.
import { valuesOf } from './series.js'

const HISTORY_MS = 600_000
const SHORTEST_AXIS_SECONDS = 30
/** Samples that are further apart are not joined by a line. */
const GAP_MS = 60_000
const HEIGHT = 150
const RED = '#e5484d'
const COLORS = ['#5b63f0', '#12a594', '#e8912d', '#d6409f', '#3aa0e8', '#8e9a2c', '#9a6ae0', RED]
const AXIS = {
  stroke: '#838ca3',
  font: `11px ${getComputedStyle(document.body).fontFamily}`,
  ticks: { show: false },
  grid: { stroke: '#8882', width: 1 },
}
const NUMBER = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })

const plots = new WeakMap()
const resizes = new ResizeObserver((entries) => {
  for (const { target } of entries) plots.get(target).setSize({ width: target.clientWidth, height: HEIGHT })
})

export async function updateCharts() {
  for (const element of document.querySelectorAll('[data-chart]')) {
    const { default: Plot } = await import('./uplot.js')
    const points = record(JSON.parse(element.dataset.chart))
    const labels = [...new Set(points.flatMap(({ values }) => Object.keys(values)))]
    const data = [
      points.map(({ time }) => time / 1_000),
      ...labels.map((label) => points.map(({ values }) => values[label] ?? null)),
    ]
    const plot = plots.get(element)
    const drawn = plot?.series.slice(1).map(({ label }) => label)
    if (drawn?.join() === labels.join()) plot.setData(data)
    else {
      plot?.destroy()
      plots.set(element, new Plot(optionsOf(labels, element.clientWidth), data, element))
      resizes.observe(element)
    }
  }
}

/**
 * Adds samples to the history of their chart, and returns the points to draw. The tab keeps the history too, because a
 * console that lacks the permission `monitor` has none.
 */
function record({ key, samples }) {
  const stored = samples.length > 1 ? null : JSON.parse(sessionStorage.getItem(key))
  let { previous, points = [] } = stored ?? {}
  for (const sample of samples) {
    points = points.filter(({ time }) => time > sample.time - HISTORY_MS && time < sample.time)
    const isContinuous = previous?.time < sample.time && sample.time - previous.time < GAP_MS
    if (!isContinuous) points.push({ time: sample.time - 1, values: {} })
    points.push({ time: sample.time, values: valuesOf(sample, isContinuous ? previous : undefined) })
    previous = sample
  }
  try {
    sessionStorage.setItem(key, JSON.stringify({ previous, points }))
  } catch {
    // The storage is full, so the history starts again.
    sessionStorage.clear()
  }
  return points
}

function optionsOf(labels, width) {
  const series = labels.map((label, at) => {
    // By its position, the line of stuck runs would be green, which reads as healthy.
    const stroke = label === 'stuck' ? RED : COLORS[at % COLORS.length]
    return { label, stroke, fill: `${stroke}14`, width: 1.75, points: { show: false }, value: legendValue }
  })
  const clockTime = (seconds) => new Date(seconds * 1_000).toISOString().slice(11, 19)
  return {
    width,
    height: HEIGHT,
    padding: [12, 26, 0, 0],
    series: [{}, ...series],
    legend: { markers: { width: 0, fill: (_, at) => series[at - 1]?.stroke } },
    cursor: { y: false, drag: { x: false }, sync: { key: 'charts' } },
    scales: {
      x: { range: ({ data: [times] }) => [Math.min(times[0], times.at(-1) - SHORTEST_AXIS_SECONDS), times.at(-1)] },
      y: { range: (_plot, _min, max) => [0, Math.max(1, 1.15 * max)] },
    },
    axes: [
      { ...AXIS, size: 26, space: 70, values: (_, ticks) => ticks.map(clockTime) },
      { ...AXIS, size: 36, space: 26, values: (_, ticks) => ticks.map(NUMBER.format) },
    ],
  }
}

/** Formats the value under the cursor, or else the latest one. */
function legendValue(plot, _value, series, index) {
  const value = plot.data?.[series]?.at(index ?? -1) ?? null
  return value === null ? '–' : NUMBER.format(value)
}
