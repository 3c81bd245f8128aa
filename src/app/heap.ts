import { setFlagsFromString } from 'node:v8'

const GROWTH_PERCENT = 25

let isDecided = /max.old.space.size|heap.growing.percent/.test(`${process.execArgv} ${process.env.NODE_OPTIONS}`)

/**
 * With free memory V8 lets the heap grow to four times what lives in it before it collects. For a host full of entities
 * that is more garbage than state. A process whose heap was sized by its owner is left alone (decision 0031).
 */
export function collectSooner(): void {
  if (!isDecided) setFlagsFromString(`--heap-growing-percent=${GROWTH_PERCENT}`)
  isDecided = true
}
