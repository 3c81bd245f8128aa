import { expectOptions } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { expectId } from '../../entity/definition.js'
import { type EntityKey, groupNumber } from '../../entity/rows.js'
import { encodeChecked } from '../../entity/values.js'
import { checkGraph } from '../../workflow/graph.js'
import type { AuditEntry, RunGraph } from '../../workflow/types.js'
import { workflowOf } from '../../workflow/workflow.js'
import { readAudit, readGraph } from '../inspect/runs.js'
import type { Run, StartOptions } from '../run-types.js'
import { type AppContext, callBuiltIn, kindOf, storedKind } from './built-in.js'
import { expectDeadline } from './handle.js'

export async function startRun(context: AppContext, of: unknown, options: StartOptions, input: unknown): Promise<Run> {
  expectOptions(options, { id: 'a string or nothing', fairnessKey: 'a string or nothing' })
  const { id = context.newCallId(), fairnessKey = '' } = options
  if (fairnessKey !== '') expectId('fairnessKey', fairnessKey)
  const run = new RunHandle(context, of, id)
  const graph = typeof of === 'string' ? undefined : workflowOf(of).graphOf(input)
  if (graph !== undefined) checkGraph(graph)
  const args = encodeChecked('the graph, with its input,', [input, fairnessKey, graph], context.limits)
  await callBuiltIn(context, { type: 'workflow', kind: run.workflow, id, isFirst: id !== options.id }, 'start', args)
  return run
}

export class RunHandle implements Run {
  readonly workflow: string
  readonly id: string
  readonly #context: AppContext

  constructor(context: AppContext, of: unknown, id: string) {
    this.workflow = kindOf('workflow', of)
    expectId('the id', id)
    this.id = id
    this.#context = context
  }

  async result(options: Parameters<Run['result']>[0] = {}): Promise<unknown> {
    const { requests, polls } = this.#context
    const { deadlineMs = this.#context.deadlineMs, ...others } = options
    const isEndless = deadlineMs === Number.POSITIVE_INFINITY
    expectOptions(isEndless ? others : options, { deadlineMs: 'a number or nothing' })
    if (!isEndless) expectDeadline(deadlineMs)
    const pending = requests.query({ op: 'result', kind: this.workflow, id: this.id }, isEndless ? null : deadlineMs)
    const end = () => pending.fail({ code: 'CANCELLED', message: 'the app is closed; the run goes on' })
    polls.add(end)
    try {
      return await pending.promise
    } catch (error) {
      if (!(error instanceof HoldfastError) || (error.code !== 'DEADLINE' && error.code !== 'UNAVAILABLE')) throw error
      const name = `${this.workflow}/${this.id}`
      const advice = `it goes on: ask again, or see what it waits for with holdfast run ${name}`
      throw new HoldfastError('DEADLINE', `${name} has no result after ${deadlineMs} ms; ${advice}`, { cause: error })
    } finally {
      polls.delete(end)
    }
  }

  async post(event: string, data?: unknown, options: Parameters<Run['post']>[2] = {}): Promise<void> {
    expectOptions(options, { at: 'a number or a Date or nothing' })
    await this.#call('post', event, data, Math.max(0, Math.ceil(Number(options.at ?? 0))))
  }

  async amend(name: string, data: unknown): Promise<void> {
    await this.#call('amend', name, data)
  }

  async replay(event: string, data: unknown): Promise<void> {
    await this.#call('replay', event, data)
  }

  retry(task?: string): Promise<number> {
    return this.#call('retry', task) as Promise<number>
  }

  async complete(task: string, result?: unknown): Promise<void> {
    await this.#call('complete', task, result)
  }

  async cancel(): Promise<void> {
    await this.#call('cancel')
  }

  async graph(): Promise<RunGraph> {
    return readGraph(this.#context.db, await this.#key())
  }

  async log(): Promise<AuditEntry[]> {
    return readAudit(this.#context.db, await this.#key())
  }

  #call(command: string, ...args: unknown[]): Promise<unknown> {
    return callBuiltIn(this.#context, { type: 'workflow', kind: this.workflow, id: this.id }, command, args)
  }

  async #key(): Promise<EntityKey> {
    const { workflow, id } = this
    const { groups } = await storedKind(this.#context, 'workflow', workflow)
    return { group: [this.#context.directory.app, workflow, groupNumber(id, groups)], id }
  }
}
