import type { OutputEvent, Run } from '../../src/app/index.js'
import { RunOutcomeError } from '../../src/app/model/workflow/errors/run-outcome-error.js'
import { jsonOf } from '../../src/platform/console/commit-text.js'
import { printable } from './printable.js'
import { type Terminal, writeLine } from './terminal.js'

/** Prints a run's output, and then settles like `result`. It stops early if the run is stuck, or the wait times out. */
export async function afterOutput(terminal: Terminal, run: Run, result: Promise<unknown>, asJson: boolean) {
  const controller = new AbortController()
  result.catch((error) => {
    // The output of a run that has ended stops by itself.
    const hasEnded = error instanceof RunOutcomeError && error.code !== 'STUCK'
    if (!hasEnded) controller.abort()
  })
  await printOutput(terminal, run.output({ signal: controller.signal }), asJson)
  return result
}

/** Prints the events of a run's output as they arrive: as JSON lines, or as text under the name of its step. */
async function printOutput(terminal: Terminal, events: AsyncIterable<OutputEvent>, asJson: boolean) {
  let step: string | null = null
  let isInLine = false
  for await (const event of events) {
    if (asJson) {
      await writeLine(terminal, jsonOf(event))
      continue
    }
    const isNewSection = event.type !== 'chunk' || event.step !== step
    const heading: string = isNewSection ? `${isInLine ? '\n' : ''}${printable(headingOf(event))}\n` : ''
    const text = heading + textOf(event)
    step = event.type === 'child' ? null : event.step
    if (text !== '') isInLine = !text.endsWith('\n')
    await terminal.write(text)
  }
  if (isInLine) await terminal.write('\n')
}

function headingOf(event: OutputEvent): string {
  if (event.type === 'child') return `[${event.step} has output in '${event.workflow}/${event.id}']`
  return event.type === 'reset' ? `[${event.step} starts again]` : `[${event.step}]`
}

function textOf(event: OutputEvent): string {
  if (event.type !== 'chunk') return ''
  return typeof event.chunk === 'string' ? event.chunk.replace(/[^\n\t]+/g, printable) : `${jsonOf(event.chunk)}\n`
}
