// Draws the charts. A page opens with the console's recent samples, and each refresh brings one more.
import { valuesOf } from './series.js'

const HISTORY_MS = 600_000
const SHORTEST_AXIS_SECONDS = 30
/** Samples that are further apart are not joined by a line. */
const GAP_MS = 60_000
const HEIGHT = 150
const RED = '#e5484d'
const COLORS = ['#5b63f0', '#12a594', '#e8912d', '#d6409f', '#3aa0e8', '#8e9a2c', '#9a6ae0', RED]
/** These keep their colour in every chart. By its position, a line of failures could be green, which reads as healthy. */
const COLORS_BY_LABEL = {
  stuck: RED,
  failed: RED,
  'no host': '#d6409f',
  refused: '#e8912d',
  rejected: '#838ca3',
  requests: RED,
  commands: '#e8912d',
  views: '#d6409f',
  tasks: '#9a6ae0',
  runs: '#3aa0e8',
  hooks: '#5b63f0',
  consumers: '#8e9a2c',
  handlers: '#a8714a',
  functions: '#838ca3',
}
const AXIS = {
  stroke: '#838ca3',
  font: `11px ${getComputedStyle(document.body).fontFamily}`,
  ticks: { show: false },
  grid: { stroke: '#8882', width: 1 },
}
const NUMBER = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })

const plots = new WeakMap()
/** The latest data of each chart's element, for its deploys and sleeps. */
const contents = new WeakMap()
const resizes = new ResizeObserver((entries) => {
  for (const { target } of entries) plots.get(target).setSize({ width: target.clientWidth, height: HEIGHT })
})

export async function updateCharts() {
  for (const element of document.querySelectorAll('[data-chart]')) {
    const { default: Plot } = await import('./uplot.js')
    const embedded = JSON.parse(element.dataset.chart)
    const content = 'samples' in embedded ? seriesOf(record(embedded)) : embedded
    contents.set(element, content)
    const labels = Object.keys(content.series)
    const data = [content.times, ...Object.values(content.series)]
    const plot = plots.get(element)
    const drawn = plot?.series.slice(1).map(({ label }) => label)
    if (drawn?.join() === labels.join()) plot.setData(data)
    else {
      plot?.destroy()
      plots.set(element, new Plot(optionsOf(labels, element), data, element))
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

function seriesOf(points) {
  const labels = [...new Set(points.flatMap(({ values }) => Object.keys(values)))]
  const series = labels.map((label) => [label, points.map(({ values }) => values[label] ?? null)])
  return { times: points.map(({ time }) => time / 1_000), series: Object.fromEntries(series) }
}

function optionsOf(labels, element) {
  const series = labels.map((label, at) => {
    const stroke = Object.hasOwn(COLORS_BY_LABEL, label) ? COLORS_BY_LABEL[label] : COLORS[at % COLORS.length]
    const points = { show: false, filter: isolatedPoints, size: 4, fill: stroke }
    return { label, stroke, fill: `${stroke}14`, width: 1.75, points, value: legendValue }
  })
  const clockTime = (seconds, step) => new Date(seconds * 1_000).toISOString().slice(11, step < 60 ? 19 : 16)
  return {
    width: element.clientWidth,
    hooks: {
      drawClear: [(plot) => drawSleeps(plot, contents.get(element))],
      draw: [(plot) => drawMarks(plot, contents.get(element))],
    },
    height: HEIGHT,
    padding: [12, 26, 0, 0],
    series: [{}, ...series],
    legend: { markers: { width: 0, fill: (_, at) => series[at - 1]?.stroke } },
    cursor: { y: false, drag: { x: false }, sync: { key: 'charts' } },
    scales: {
      x: { range: ({ data: [times] }) => [Math.min(times[0], times.at(-1) - SHORTEST_AXIS_SECONDS), times.at(-1)] },
      y: { range: (_plot, _min, max) => [0, max > 0 ? 1.25 * max : 1] },
    },
    axes: [
      {
        ...AXIS,
        size: 26,
        space: 70,
        values: (_plot, ticks, _axis, _space, step) => ticks.map((tick) => clockTime(tick, step)),
      },
      { ...AXIS, size: 42, space: 26, values: (_, ticks) => ticks.map(NUMBER.format) },
    ],
  }
}

/** A value between two gaps has no line, as with the latency of an app that gets a request now and then. */
function isolatedPoints(plot, series) {
  const values = plot.data[series]
  const isKnown = (at) => (values[at] ?? null) !== null
  return [...values.keys()].filter((at) => isKnown(at) && !isKnown(at - 1) && !isKnown(at + 1))
}

function drawSleeps(plot, { sleeps = [] }) {
  const { ctx, bbox } = plot
  ctx.save()
  ctx.font = canvasFont()
  ctx.textAlign = 'center'
  ctx.textBaseline = 'middle'
  for (const period of sleeps) {
    const [left, right] = period.map((time) => Math.max(bbox.left, plot.valToPos(time, 'x', true)))
    ctx.fillStyle = '#838ca31f'
    ctx.fillRect(left, bbox.top, right - left, bbox.height)
    ctx.fillStyle = AXIS.stroke
    const hasRoom = right - left > 1.2 * ctx.measureText('asleep').width
    if (hasRoom) ctx.fillText('asleep', (left + right) / 2, bbox.top + bbox.height / 2)
  }
  ctx.restore()
}

/** Draws a line for each deploy. Where labels would overlap, the later one is shown. */
function drawMarks(plot, { marks = [] }) {
  const { ctx, bbox } = plot
  ctx.save()
  ctx.font = canvasFont()
  ctx.textAlign = 'left'
  ctx.textBaseline = 'top'
  ctx.fillStyle = AXIS.stroke
  ctx.strokeStyle = AXIS.stroke
  ctx.lineWidth = devicePixelRatio
  ctx.setLineDash([3 * devicePixelRatio, 3 * devicePixelRatio])
  let freeUntil = ctx.canvas.width
  for (const { time, label } of marks.toReversed()) {
    const x = Math.round(plot.valToPos(time, 'x', true))
    if (x < bbox.left) continue
    ctx.beginPath()
    ctx.moveTo(x, bbox.top)
    ctx.lineTo(x, bbox.top + bbox.height)
    ctx.stroke()
    const { width } = ctx.measureText(label)
    const left = Math.min(x - width / 2, ctx.canvas.width - width)
    if (left + width > freeUntil) continue
    ctx.fillText(label, left, 0)
    freeUntil = left - 6 * devicePixelRatio
  }
  ctx.restore()
}

function canvasFont() {
  return AXIS.font.replace(/^\d+/, (pixels) => pixels * devicePixelRatio)
}

/** Formats the value under the cursor, or else the latest one. */
function legendValue(plot, _value, series, index) {
  const value = plot.data?.[series]?.at(index ?? -1) ?? null
  return value === null ? '–' : NUMBER.format(value)
}
