import type { Operation } from '../../test/histories/linearizability.js'
import type { Violation } from '../workloads/types.js'
import type { FaultRecord } from './scheduler.js'
import { SCRIPT, STYLE } from './timeline-page.js'

export interface Timeline {
  readonly title: string
  readonly operations: readonly Operation[]
  readonly faults: readonly FaultRecord[]
  readonly violations: readonly Violation[]
}

/** A browser becomes slow with more operations than this, so those far from any violation are omitted. */
const OPERATIONS_MAX = 60_000
/** Operations this long before and after an invalid one are kept. */
const CONTEXT_NS = 2e9

/** A self-contained page that shows all calls over time, the active faults, and invalid operations in red. */
export function timelineHtml({ title, operations, faults, violations }: Timeline): string {
  const offending = new Set(violations.flatMap((violation) => violation.operations))
  const shown = selectOperations(operations, offending)
  const rows = shown.map((index) => {
    const { client, key, status, invoke, complete } = operations[index]!
    return [
      index,
      String(client),
      describe(operations[index]!),
      key,
      status,
      invoke,
      complete,
      offending.has(index) ? 1 : 0,
    ]
  })
  const data = {
    rows,
    faults: faults.map(({ nemesis, description, start_ns, end_ns }) => [
      `${nemesis}: ${description}`,
      start_ns,
      end_ns,
    ]),
    violations: violations.map(({ description, operations: indexes }) => ({ description, indexes })),
    left: operations.length - shown.length,
  }
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>${escapeHtml(title)}</title>
<style>${STYLE}</style>
<h1>${escapeHtml(title)}</h1>
<div id="violations"></div>
<p><input id="filter" placeholder="only keys that contain …"> wheel: zoom, drag: move, double click: reset, hover: details <span id="left"></span></p>
<div id="details"></div>
<canvas id="canvas"></canvas>
<script>const data = ${JSON.stringify(data).replaceAll('<', '\\u003c')}
${SCRIPT}</script>
</html>
`
}

/** Returns the history indexes of the operations to show, ordered by invocation time. */
function selectOperations(operations: readonly Operation[], offending: ReadonlySet<number>): number[] {
  const all = operations.map((_, index) => index).sort((a, b) => operations[a]!.invoke - operations[b]!.invoke)
  if (all.length <= OPERATIONS_MAX) return all
  const offenders = [...offending].map((index) => operations[index]!)
  const isNear = ({ invoke, complete }: Operation): boolean =>
    offenders.some((offender) => complete > offender.invoke - CONTEXT_NS && invoke < offender.complete + CONTEXT_NS)
  const near = offenders.length === 0 ? all : all.filter((index) => offending.has(index) || isNear(operations[index]!))
  const rest = near.slice(0, OPERATIONS_MAX)
  const laterOffenders = near.slice(OPERATIONS_MAX).filter((index) => offending.has(index))
  return [...rest, ...laterOffenders]
}

function describe(operation: Operation): string {
  const { status } = operation
  switch (operation.op) {
    case 'put':
      return `put ${operation.value}`
    case 'get':
      return `get -> ${status === 'ok' ? operation.result : status}`
    case 'delete':
      return `delete -> ${status === 'ok' ? operation.result : status}`
    case 'cas': {
      const found = operation.found === undefined ? '' : ` (found ${operation.found})`
      return `cas ${operation.expect} to ${operation.value} -> ${status === 'ok' ? operation.result : status}${found}`
    }
  }
}

function escapeHtml(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;')
}
