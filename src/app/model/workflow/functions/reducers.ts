/** The events that only the runs of workflow functions have. */
import { advance, stop } from '../advance.js'
import { isAction, type NodeSpec } from '../graph.js'
import {
  type Ending,
  FUNCTION_NODE,
  type FunctionJobId,
  type FunctionState,
  hasCompensation,
  type NodeState,
  newNode,
  nodesOf,
  type QueuedSignal,
  type RunEntityState,
  type RunState,
  type SignalKey,
  setStatus,
} from '../run.js'
import { restarted } from './restart-reducer.js'
import { dropWaits, functionSteps, markDelivered, noteEffect } from './state.js'

/** The name of the function's own node. */
export const FUNCTION_NAME = 'function'
/** A run remembers the idempotency keys of this many signals. */
const SIGNAL_KEYS_MAX = 1_000
/** The limits on the delivered steps that stay in the state because something may still happen to them. */
const RETAINED_MAX = { steps: 100, bytes: 64 * 1024 }

export interface TurnEvent {
  readonly at: number
  /** The step whose outcome was delivered. */
  readonly node?: number
  /** See `NewStep`. */
  readonly steps?: readonly { readonly name: string; readonly spec: NodeSpec; readonly bytes: number }[]
  readonly ending?: Ending
}

export interface ContinuedEvent {
  readonly at: number
  readonly version: number
  /** The id of the task that runs this version. */
  readonly target: string
}

export const functionReducers = {
  /** The function's job has sent a report, whose other events follow. */
  jobReported: reducer((_, state, job: FunctionJobId) => {
    state.job = job
  }),
  /** The function's job has ended, and has reported all the inline steps that it has started. */
  jobEnded: reducer((run, state, { at, hasFailed }: { at: number; hasFailed?: true }) => {
    delete state.job
    if (hasFailed) return
    setStatus(run.nodes[FUNCTION_NODE]!, 'pending', at)
    advance(run, at)
  }),
  /** The function has taken a turn. */
  resumed: reducer((run, state, { at, node, steps = [], ending }: TurnEvent) => {
    const delivered = node === undefined ? undefined : run.nodes[node]!
    state.entries++
    delete state.startsOver
    // Only failures without progress count. A run that lasts for months would otherwise add up unrelated ones.
    Object.assign(run.nodes[FUNCTION_NODE]!, { count: 0, losses: 0, crashes: 0, error: null })
    delete run.nodes[FUNCTION_NODE]!.failure
    if (delivered !== undefined) deliver(run, state, delivered, steps.length === 0)
    if (ending?.type === 'failed') return stop(run, { status: 'failed', error: ending.error }, at)
    addSteps(run, state, steps, { at, askedAfter: delivered?.name })
    if (ending !== undefined) {
      state.ending = ending
      dropWaits(run, state, at)
    }
    advance(run, at)
  }),
  /** The function has not caught the failure of a step, which now waits for a repair. */
  uncaught: reducer((run, state, { at, node, isWithdrawn }: { at: number; node: number; isWithdrawn?: true }) => {
    if (isWithdrawn) state.entries++
    state.ready = state.ready.filter((each) => each !== node)
    run.nodes[node]!.delivery = 'uncaught'
    setStatus(run.nodes[node]!, 'stuck', at)
  }),
  restarted: reducer(restarted),
  /** The value of a step that is waiting to be delivered has moved to a row of its own. */
  spilled: reducer((run, _, { node }: { node: number }) => {
    const step = run.nodes[node]!
    step.spilledBytes = step.bytes
    step.value = undefined
    step.bytes = 0
  }),
  /** The rows of a transaction step were written or deleted. */
  intentChanged: reducer((run, _, { node, intent }: { node: number } & Pick<NodeState, 'intent'>) => {
    if (intent === undefined) delete run.nodes[node]!.intent
    else run.nodes[node]!.intent = intent
  }),
  /** No attempt of a transaction step so far has committed, and none of them can any more. */
  rolledBack: reducer((run, _, { at, node }: { at: number; node: number }) => {
    delete run.nodes[node]!.isInDoubt
    delete run.nodes[node]!.isUncertain
    advance(run, at)
  }),
  signalQueued: reducer((run, state, { at, key, ...signal }: QueuedSignal & { at: number; key?: SignalKey }) => {
    state.signals.push(signal)
    if (key !== undefined) state.signalKeys = [...(state.signalKeys ?? []), key].slice(-SIGNAL_KEYS_MAX)
    advance(run, at)
  }),
  /** The run has ended with unread signals. They stay in its state, where `run.graph()` finds them. */
  signalsDiscarded: reducer((_run, _state, _: { at: number; error: string }) => {}),
  /** The next round starts. Step numbers keep rising, because child ids and idempotency keys contain them. */
  continued: reducer((run, state, { at, version, target }: ContinuedEvent) => {
    const { value, bytes } = state.ending!
    const { jobNumber } = run.nodes[FUNCTION_NODE]!
    for (const node of functionSteps(run)) noteEffect(state, node)
    const node = functionNode({ type: 'task', target, inputs: [{ value }] }, at)
    run.nodes = { [FUNCTION_NODE]: Object.assign(node, { jobNumber, specBytes: bytes }) }
    run.version = version
    state.round++
    state.entries = 0
    delete state.ending
    advance(run, at)
  }),
}

/** Returns the fields that make a new run that of a function. */
export function newFunctionRun(spec: NodeSpec, at: number): Pick<RunState, 'nodes' | 'function'> {
  return {
    nodes: { [FUNCTION_NODE]: functionNode(spec, at) },
    function: { round: 0, entries: 0, nextNumber: FUNCTION_NODE + 1, ready: [], wakeups: 0, signals: [] },
  }
}

function functionNode(spec: NodeSpec, at: number): NodeState {
  return Object.assign(newNode(spec, FUNCTION_NAME, at), { number: FUNCTION_NODE })
}

function reducer<E>(change: (run: RunState, state: FunctionState, event: E) => void) {
  return ({ run }: RunEntityState, event: E): void => change(run!, run!.function!, event)
}

function addSteps(
  run: RunState,
  state: FunctionState,
  steps: NonNullable<TurnEvent['steps']>,
  { at, askedAfter }: { at: number; askedAfter: string | undefined },
): void {
  const first = state.nextNumber
  for (const { name, spec, bytes } of steps) {
    const number = state.nextNumber++
    const stored = spec.compensates === undefined ? spec : { ...spec, compensates: first + spec.compensates }
    // In V8, an object that starts with a spread gets a hidden class of its own, which slows down all code that uses it.
    run.nodes[number] = Object.assign(newNode(stored, name, at), {
      number,
      specBytes: bytes,
      ...(askedAfter && { askedAfter }),
      ...(spec.limits && { askedAt: at }),
    })
  }
}

/**
 * Closes a step. It stays in the state for a while if its turn can be withdrawn, or if a lost attempt may still report a
 * late result.
 */
function deliver(run: RunState, state: FunctionState, node: NodeState, askedForNothing: boolean): void {
  state.ready.splice(state.ready.indexOf(node.number!), 1)
  if (node.spec.type === 'signal' && node.status === 'triggered') {
    const oldest = state.signals.findIndex(({ name }) => name === node.spec.target)
    state.signals.splice(oldest, 1)
  }
  markDelivered(run, node)
  if (hasCompensation(run, node)) return
  const canBeWithdrawn = node.status !== 'completed' && askedForNothing && run.onFailure !== 'fail'
  if (isAction(node.spec) && (canBeWithdrawn || node.isUncertain)) limitRetainedSteps(run, state)
  else removeStep(run, state, node)
}

function limitRetainedSteps(run: RunState, state: FunctionState): void {
  const compensated = new Set(nodesOf(run).map(({ spec }) => spec.compensates))
  const retained = functionSteps(run).filter((node) => node.delivery === 'delivered' && !compensated.has(node.number))
  let bytes = 0
  for (const [newer, node] of retained.reverse().entries()) {
    bytes += node.specBytes! + (node.children?.bytes ?? 0)
    if (newer >= RETAINED_MAX.steps || bytes > RETAINED_MAX.bytes) removeStep(run, state, node)
  }
}

function removeStep(run: RunState, state: FunctionState, node: NodeState): void {
  noteEffect(state, node)
  delete run.nodes[node.number!]
}
