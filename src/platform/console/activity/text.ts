/** Formats rates, shares and durations for tiles and tables. */

import { FAILURE_RULE } from '../../../app/runtime/base/failure-window.js'
import { durationText } from '../commit-text.js'
import type { Counts } from './counts.js'

const NUMBER = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 })
const PERCENT = new Intl.NumberFormat('en', { style: 'percent', maximumSignificantDigits: 2 })
export const UNKNOWN = '–'

export function rateText(calls: number, seconds: number): string {
  if (seconds === 0) return UNKNOWN
  const perSecond = calls / seconds
  return perSecond >= 1 || calls === 0 ? `${NUMBER.format(perSecond)}/s` : `${NUMBER.format(60 * perSecond)}/min`
}

export function latencyText(ms: number | null): string {
  if (ms === null) return UNKNOWN
  return ms < 1 ? '< 1 ms' : durationText(ms)
}

/** A part of a call can fall into a period, and must not be rounded to none. */
export function callsText(calls: number): string {
  return (calls > 0 ? Math.max(1, Math.round(calls)) : 0).toLocaleString('en')
}

export function failedShareText({ failedShare }: Counts): string {
  return PERCENT.format(failedShare)
}

export function toneOfFailures({ failedShare }: Counts): 'bad' | 'warn' | false {
  return failedShare > 0 && (failedShare > FAILURE_RULE.shareMax ? 'bad' : 'warn')
}
