import { median } from '../report.js'
import type { Usage } from './meter.js'
import type { Phase, SystemResult } from './results.js'

type Figure = (result: SystemResult) => number

const cpuMs = ({ appCpuMs, storeCpuMs }: Usage) => appCpuMs + storeCpuMs
export const cpuMsEach = (phase: Phase) => cpuMs(phase) / phase.events
const cores = (usage: Usage) => cpuMs(usage) / (1_000 * usage.seconds)
const walKbEach = ({ walBytes, events }: Phase) => walBytes / events / 1_000

/** Holdfast's deletion is spread over a minute, so this subtracts what a service uses in that time anyway. */
function forEachDeletion(amount: (usage: Usage) => number): Figure {
  return ({ deletion, idle, events }) => (amount(deletion) - (amount(idle) * deletion.seconds) / idle.seconds) / events
}

const deletionCpuMsEach = forEachDeletion(cpuMs)

function whenWarm(figure: (phase: Phase) => number): Figure {
  return ({ warm }) => median(warm.map(figure))
}

export const warmEventsPerSecond = whenWarm(({ events, seconds }) => events / seconds)
export const cpuMsEachWithDeletion: Figure = (result) => whenWarm(cpuMsEach)(result) + deletionCpuMsEach(result)

export const FIGURES: Record<string, Figure> = {
  'CPU ms for each event, cold': ({ cold }) => cpuMsEach(cold),
  'CPU ms for each event, warm': whenWarm(cpuMsEach),
  'of which in the app': whenWarm(({ appCpuMs, events }) => appCpuMs / events),
  'CPU ms for its later deletion': deletionCpuMsEach,
  'CPU ms for each event, warm, with its deletion': cpuMsEachWithDeletion,
  'CPU ms for each event, at five a second': ({ quiet }) => cpuMsEach(quiet),
  'Cores at five events a second': ({ quiet }) => cores(quiet),
  'Cores when idle': ({ idle }) => cores(idle),
  'Events/s, cold': ({ cold }) => cold.events / cold.seconds,
  'Events/s, warm': warmEventsPerSecond,
  'Delay in a cold burst, p50, ms': ({ cold }) => cold.p50Ms,
  'Delay in a cold burst, p99, ms': ({ cold }) => cold.p99Ms,
  'Delay in a warm burst, p50, ms': whenWarm(({ p50Ms }) => p50Ms),
  'Delay in a warm burst, p99, ms': whenWarm(({ p99Ms }) => p99Ms),
  'Delay at five a second, p50, ms': ({ quiet }) => quiet.p50Ms,
  'Delay at five a second, p99, ms': ({ quiet }) => quiet.p99Ms,
  'KB stored for each event, on one replica': ({ storedBytes, events }) => storedBytes / events / 1_000,
  'Rows stored for each event': ({ storedRows, events }) => storedRows / events,
  'KB of WAL for each event, cold': ({ cold }) => walKbEach(cold),
  'KB of WAL for each event, warm': whenWarm(walKbEach),
  'KB of WAL for its later deletion': forEachDeletion(({ walBytes }) => walBytes / 1_000),
  'KB of WAL for each event, at five a second': ({ quiet }) => walKbEach(quiet),
  'KB of WAL a second when idle': ({ idle }) => idle.walBytes / idle.seconds / 1_000,
}
