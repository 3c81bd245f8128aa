/** The commands that start a run: for a caller, for a parent, and for an operator who starts a failed run over. */
import { INTERNAL_CALLER } from '../entity/definition.js'
import type { ChildOptions } from './child-protocol.js'
import { type BuiltGraph, parentLink, type RunContext, requireRun, start } from './commands.js'
import { hasReceived } from './functions/signals.js'
import type { Graph } from './graph.js'
import { maybeReplace, policyForChild, replaceForRestart } from './id-reuse.js'
import type { LargeStarts } from './large-start.js'
import { ownerForStart } from './owner.js'
import type { RunEntityState } from './run.js'
import { runOptionsOf } from './start-options.js'
import type { RunOptions, StartSignal } from './types.js'
import type { VersionPins } from './versions.js'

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
    /** If the SDK reuses ids, it gets the run's start time, by which it can tell the run from its successors. */
    start(ctx: RunContext, given: unknown, options?: string | RunOptions, graph?: Graph): number | undefined {
      const { signal, reuseId, fairnessKey, priority, labels, owner: requestedOwner } = runOptionsOf(options)
      const owner = ownerForStart(ctx, requestedOwner)
      const isRepeated = signal !== undefined && hasReceived((ctx.state as RunEntityState).run, signal)
      if (!isRepeated) maybeReplace(ctx, reuseId)
      if (signal === undefined || ctx.state.run === undefined)
        startRoot(ctx, given, { fairnessKey, priority, owner, labels }, graph)
      if (signal !== undefined) sendSignal(ctx, signal)
      return reuseId !== undefined && ctx.caller === INTERNAL_CALLER ? requireRun(ctx).startedAt : undefined
    },

    startChild(
      ctx: RunContext,
      given: unknown,
      key: string,
      depth: number,
      tag: unknown,
      options: ChildOptions = {},
    ): void {
      const { pins = {}, reuseId, ...inherited } = options
      const link = parentLink(ctx, depth, tag)
      const owner = ownerForStart(ctx, inherited.owner)
      if (ctx.state.run !== undefined) maybeReplace(ctx, policyForChild(ctx.state.run, link, reuseId))
      const { input, built } = largeStarts.resolve(ctx, given, 'child')
      start(ctx, input, key, () => ({ ...inherited, owner, ...(built ?? buildChild(input, pins)) }), link)
    },

    /** The caller passes the run's input, so that the host can load a large one beforehand, as for any start. */
    startOver(ctx: RunContext, _input: unknown, startedAt: number, force?: boolean): void {
      const earlier = replaceForRestart(ctx, startedAt, force === true)
      startRoot(ctx, earlier.input, earlier)
    },
  }
}
