/** The definitions of a release. Three kinds of workflow receive values, and the other definitions send them. */
import { z } from 'zod'
import {
  type ConsumerContext,
  consumer,
  entity,
  fn,
  graph,
  NonRetryableError,
  schedule,
  task,
  type Workflow,
  workflow,
} from '../../../src/app/index.js'
import { ON_PURPOSE } from '../entities/model.js'
import type { OrderedWorkload } from '../workflows/ordered.js'
import type { Oracle } from './oracle.js'
import { type Release, VERSIONS } from './releases.js'
import { defineSubscription, type Judges } from './subscription.js'
import { newValue, type Result, type Sent, schemaOf, type Value } from './values.js'

/** A workflow function, a graph and a `fn`. */
export const TARGETS = ['subscription', 'invoice', 'charge'] as const
export type Target = (typeof TARGETS)[number]

/** Tells the app's code to send a value. The code makes it for its own version. */
export interface Errand {
  readonly how: 'start' | 'signal' | 'child' | 'map' | 'compensation' | 'task'
  readonly target: Target
  /** The id of the run that gets the value. */
  readonly id: string
  /** Undefined for a start without an input. */
  readonly value: Sent | undefined
  /** The version of a child's definition, if it is not that of its parent. */
  readonly childVersion?: number
  /** How long a workflow waits first, so that a deploy can come between its start and the value. */
  readonly delayMs: number
}

type TargetWorkflow = Workflow<Sent | undefined, Result>

/** The parts of a release that a caller imports. */
export interface Exports {
  readonly version: number
  readonly targets: Readonly<Record<Target, TargetWorkflow>>
  /** These two return the result of their child or `fn`, and those of a map in an array. */
  readonly relay: Workflow<Errand>
  readonly fanout: Workflow<Errand>
}

interface CodeOptions {
  readonly shards: number
  readonly scheduledTarget: Target
  /** Null in the seeds that have no ordered starts. */
  readonly ordered: OrderedWorkload | null
}

export class Code {
  readonly #judges: Judges
  readonly #oracle: Oracle
  readonly #shards: number
  readonly #ordered: OrderedWorkload | null
  readonly #scheduled: { readonly target: Target; readonly value: Sent }

  constructor(judges: Judges, { shards, scheduledTarget, ordered }: CodeOptions) {
    this.#judges = judges
    this.#oracle = judges.oracle
    this.#shards = shards
    this.#ordered = ordered
    this.#scheduled = { target: scheduledTarget, value: newValue('scheduled') }
  }

  /** Returns what a host of the release lists. */
  modulesOf(release: Release): object[] {
    const listed = VERSIONS.filter((version) => version >= release.oldest && version <= release.newest)
    const versions = listed.map((version) => this.#define(release, version))
    const newest = versions.at(-1)!
    const { target, value } = this.#scheduled
    const input = { ...value, madeFor: release.newest }
    return [
      ...versions.flatMap(({ targets, relay, fanout, book }) => [...Object.values(targets), relay, fanout, book]),
      ...this.#defineDesk(newest),
      ...(this.#ordered?.definitions(listed) ?? []),
      schedule('yearly', { cron: '0 0 29 2 *', overlap: 'allow', input }, newest.targets[target]),
    ]
  }

  exportsOf(release: Release): Exports {
    return this.#define(release, release.newest)
  }

  #defineTargets(release: Release, version: number) {
    const oracle = this.#oracle
    const options = { version, shards: this.#shards }
    const schema = schemaOf(oracle, version)
    const accept = (receiver: string, runId: string, value: Value): Result => {
      oracle.expectOwn(version, value, receiver)
      if (oracle.failingRuns.has(runId)) throw new NonRetryableError(ON_PURPOSE)
      oracle.onArrival(version, value)
      return { version, ticket: value.ticket }
    }

    const attempted = new Set<string>()
    const retries = { maxAttempts: 10, backoff: { initial: 300 } }
    const charge = fn('charge', { ...options, ...retries, input: schema }, ({ idempotencyKey, runId }, input) => {
      oracle.expectOwn(version, input, 'a fn')
      oracle.expectAlwaysSame(`the input of the step ${idempotencyKey} of ${input.ticket}`, input.stamp)
      // The first attempt under each release fails, so that another one gets the input again.
      const isFirst = !attempted.has(runId)
      attempted.add(runId)
      if (isFirst) throw new Error(ON_PURPOSE)
      return accept('a fn', runId, input)
    })

    const book = task('book', { version }, ({ runId }, input: Value, note: Value | null, _close: unknown) => {
      if (note !== null) accept('a task of a graph', runId, note)
      return accept('a task of a graph', runId, input)
    })
    const graphOptions = {
      ...options,
      onFailure: 'fail',
      input: schema,
      signals: { note: schema, close: z.void() },
    } as const
    const invoice = graph('invoice', graphOptions, (w, input) => {
      oracle.expectOwn(version, input, 'a graph')
      const note = input.awaits === undefined ? null : w.waitForSignal('note')
      return w.run(book, input, note, input.awaits === undefined ? null : w.waitForSignal('close'))
    })

    const subscription = defineSubscription(this.#judges, release, options)
    const targets = { subscription, invoice, charge } as Record<Target, TargetWorkflow>
    return { targets, book, charge }
  }

  #define(release: Release, version: number) {
    const options = { version, shards: this.#shards }
    const { targets, book, charge } = this.#defineTargets(release, version)
    const startOf = ({ target, value, childVersion = version }: Errand) => ({
      target: (childVersion === version ? targets : this.#defineTargets(release, childVersion).targets)[target],
      input: inputFor(childVersion, value),
    })

    const relay = workflow('relay', { ...options, onFailure: 'fail' }, async (ctx, errand: Errand) => {
      const { how, id } = errand
      const { target, input } = startOf(errand)
      await ctx.sleep('delay', errand.delayMs)
      if (how === 'start') await ctx.send(target, id).start(input)
      if (how === 'signal') await ctx.send(target, id).signal('note', errand.value)
      if (how === 'child') return ctx.child(target, input)
      if (how === 'map') return ctx.map(target, [input])
      if (how === 'task') return ctx.run(charge, input)
      if (how !== 'compensation') return null
      await ctx.step('reserve', () => {}).compensate((undo) => undo.child(target, input))
      throw new NonRetryableError(ON_PURPOSE)
    })

    const fanout = graph('fanout', options, (w, errand: Errand) => {
      const { target, input } = startOf(errand)
      const later = w.after(w.sleep(errand.delayMs))
      return errand.how === 'map' ? later.map(target, [input]) : later.child(target, input)
    })

    return { version, targets, relay, fanout, book }
  }

  /** An entity that runs errands itself, or leaves them to its consumer. */
  #defineDesk({ version, targets }: Exports): object[] {
    const runErrand = (ctx: Pick<ConsumerContext, 'send'>, { how, target, id, value }: Errand) => {
      if (how === 'signal') ctx.send(targets[target], id).signal('note', value)
      else ctx.send(targets[target], id).start(inputFor(version, value))
    }
    const desk = entity(
      'desk',
      { shards: 1, initialState: () => ({}), events: { delegated: (_state, _errand: Errand) => {} } },
      {
        commands: {
          send: (ctx, errand: Errand) => runErrand(ctx, errand),
          delegate: (ctx, errand: Errand) => ctx.emit('delegated', errand),
        },
      },
    )
    const clerk = consumer('clerk', { source: desk, partitions: 1, from: 'earliest' }, (batch, ctx) => {
      for (const [, errand] of batch.flatMap(({ events }) => events)) runErrand(ctx, errand)
    })
    return [desk, clerk]
  }
}

export function inputFor(version: number, value: Sent | undefined): Sent | undefined {
  return value && { ...value, madeFor: version }
}
