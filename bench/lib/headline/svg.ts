/** Draws bar charts with ECharts, which is too large to be a dependency and is therefore installed on demand. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { installPeer } from '../peers.js'
import { type Figure, formatValue, HOLDFAST } from './figures.js'

export interface Chart {
  /** Names the unit of all axes. */
  readonly unit: string
  /** Each figure has its own panel and axis, because their rates differ by orders of magnitude. */
  readonly figures: readonly Figure[]
}

/** Returns the text of an SVG file. */
export type ChartRenderer = (chart: Chart) => string

/** The part of ECharts' API that is used here. */
interface ECharts {
  init(
    element: null,
    theme: null,
    options: object,
  ): { setOption(option: object): void; renderToSVGString(): string; dispose(): void }
}

const ECHARTS_VERSION = '6.1.0'
/** A phone shows this width with little scaling, so the text stays legible. */
const WIDTH = 400
const BAR_HEIGHT = 22
const TITLE_HEIGHT = 34
const AXIS_HEIGHT = 30
/** An image cannot see the theme of its page, so it has its own background. */
const COLORS = { background: '#ffffff', text: '#1f2328', grid: '#d8dee4', holdfast: '#0969da', others: '#8c959f' }
const TEXT = { color: COLORS.text, fontSize: 13, fontFamily: 'sans-serif' }

export async function loadChartRenderer(): Promise<ChartRenderer> {
  const modules = await installPeer(`echarts-${ECHARTS_VERSION}`, [`echarts@${ECHARTS_VERSION}`])
  const echarts: ECharts = createRequire(import.meta.url)(join(modules, 'echarts'))
  return (chart) => {
    const { height, option } = layOut(chart)
    const instance = echarts.init(null, null, { renderer: 'svg', ssr: true, width: WIDTH, height })
    instance.setOption(option)
    const svg = instance.renderToSVGString()
    instance.dispose()
    return `${svg}\n`
  }
}

/** Stacks the panels, and returns their total height and the option for ECharts. */
export function layOut({ unit, figures }: Chart) {
  const panels: ReturnType<typeof panelOf>[] = []
  let height = 0
  for (const [index, figure] of figures.entries()) {
    panels.push(panelOf(figure, { unit, index, top: height }))
    height += TITLE_HEIGHT + BAR_HEIGHT * figure.values.length + AXIS_HEIGHT
  }
  const option = {
    animation: false,
    backgroundColor: COLORS.background,
    title: panels.map(({ title }) => title),
    grid: panels.map(({ grid }) => grid),
    xAxis: panels.map(({ xAxis }) => xAxis),
    yAxis: panels.map(({ yAxis }) => yAxis),
    series: panels.map(({ series }) => series),
  }
  return { height, option }
}

function panelOf({ label, values }: Figure, { unit, index, top }: { unit: string; index: number; top: number }) {
  // A panel that compares no systems has only figures of Holdfast.
  const isComparison = values.some(({ system }) => system === HOLDFAST)
  const bars = values.map(({ system, value }) => ({
    value,
    itemStyle: { color: isComparison && system !== HOLDFAST ? COLORS.others : COLORS.holdfast },
    label: { ...TEXT, show: true, position: 'right', formatter: formatValue(value) },
  }))
  return {
    title: { text: `${unit}, ${label}`, left: 8, top: top + 8, textStyle: { ...TEXT, fontSize: 14 } },
    grid: { left: 96, right: 68, top: top + TITLE_HEIGHT, height: BAR_HEIGHT * values.length, outerBoundsMode: 'none' },
    xAxis: {
      gridIndex: index,
      type: 'value',
      min: 0,
      splitNumber: 3,
      axisLabel: { ...TEXT, fontSize: 12, hideOverlap: true },
      splitLine: { lineStyle: { color: COLORS.grid } },
    },
    yAxis: {
      gridIndex: index,
      type: 'category',
      inverse: true,
      data: values.map(({ system }) => system),
      axisLabel: { ...TEXT, interval: 0, width: 84, overflow: 'break', lineHeight: 13 },
    },
    series: { type: 'bar', xAxisIndex: index, yAxisIndex: index, barWidth: 15, silent: true, data: bars },
  }
}
