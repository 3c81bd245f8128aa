/** The commands that start a run: for a caller, for a parent, and for an operator who starts a failed run over. */
import { INTERNAL_CALLER } from '../../entity/definition.js'
import { runOptionsOf } from '../api/start-options.js'
import type { IdReuse, Labels, RunOptions, StartSignal } from '../api/types.js'
import type { Graph } from '../graphs/graph.js'
import type { VersionPins } from '../graphs/versions.js'
import { type RunContext, rejection, requireRun } from '../reducers/context.js'
import type { RunEntityState } from '../state/run.js'
import { type BuiltGraph, parentLink, start } from './commands.js'
import { hasReceived } from './function-signals.js'
import { maybeReplace, policyForChild, replaceForRestart } from './id-reuse.js'
import type { LargeStarts } from './large-start.js'
import { expectSameOwner } from './owner.js'
import type { RunFields } from './protocol.js'

/** The parts of a start that need the workflow's code. */
interface StartDeps {
  readonly largeStarts: LargeStarts
  readonly buildRoot: (input: unknown, sent: Graph | undefined) => BuiltGraph
  readonly buildChild: (input: unknown, pins: VersionPins) => BuiltGraph
  readonly sendSignal: (ctx: RunContext, signal: StartSignal) => void
}

export function startCommands({ largeStarts, buildRoot, buildChild, sendSignal }: StartDeps) {
  function startRoot(ctx: RunContext, given: unknown, options: RunOptions, graph?: Graph): void {
    const { fairnessKey = '', priority, owner, labels } = options
    const { input, built } = largeStarts.resolve(ctx, given, 'root')
    start(ctx, input, fairnessKey, () =>
      Object.assign({}, built ?? buildRoot(input, graph), { priority, owner, labels }),
    )
  }

  return {
    start(ctx: RunContext, { input, options, graph }: RunFields<'start'>): number | undefined {
      const { signal, reuseId, fairnessKey, priority, labels: requestedLabels, owner } = runOptionsOf(options)
      expectSameOwner(ctx, owner)
      const isRepeated = signal !== undefined && hasReceived((ctx.state as RunEntityState).run, signal)
      const labels = maybeReplaceKeepingLabels(ctx, isRepeated ? 'never' : reuseId, requestedLabels)
      if (signal === undefined || ctx.state.run === undefined)
        startRoot(ctx, input, { fairnessKey, priority, owner, labels }, graph)
      if (signal !== undefined) sendSignal(ctx, signal)
      return reuseId !== undefined && ctx.caller === INTERNAL_CALLER ? requireRun(ctx).startedAt : undefined
    },

    startChild(ctx: RunContext, fields: RunFields<'startChild'>): void {
      const { fairnessKey, options = {} } = fields
      const { pins = {}, reuseId, ...inherited } = options
      const link = parentLink(ctx, fields)
      expectSameOwner(ctx, inherited.owner)
      const policy = ctx.state.run && policyForChild(ctx.state.run, link, reuseId)
      const labels = maybeReplaceKeepingLabels(ctx, policy, inherited.labels)
      const { input, built } = largeStarts.resolve(ctx, fields.input, 'child')
      start(ctx, input, fairnessKey, () => ({ ...inherited, labels, ...(built ?? buildChild(input, pins)) }), link)
    },

    startOver(ctx: RunContext, { startedAt, force }: RunFields<'startOver'>): void {
      const earlier = replaceForRestart(ctx, startedAt, force === true)
      startRoot(ctx, earlier.input, earlier)
    },
  }
}

/**
 * Replaces the id's run if the policy allows it, and returns the labels for a new run. An erasure must find the id by the
 * labels of every start that it has accepted, because the log of a replaced run stays. So a successor can only add labels,
 * and a start that joins a run can name only those that the run has.
 */
function maybeReplaceKeepingLabels(
  ctx: RunContext,
  policy: IdReuse | undefined,
  requested: Labels | undefined,
): Labels | undefined {
  if (ctx.state.run === undefined) return requested
  const stored = ctx.state.run.labels
  const isReplaced = maybeReplace(ctx, policy)
  const labels = isReplaced && requested !== undefined ? { ...requested, ...stored } : stored
  for (const [name, value] of Object.entries(requested ?? {})) {
    if (labels?.[name] === value) continue
    const problem = `run ${ctx.id} was already started without the label ${name}=${value}, and an id keeps its labels`
    throw rejection('ALREADY_STARTED', `${problem}; use another id, or delete the run first`)
  }
  return labels
}
