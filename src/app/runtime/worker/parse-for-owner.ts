/** Runs the schemas of a version for the owner of a run, which lacks that version (decision 0186). */

import type { Deploy } from '../../model/entity/deploy.js'
import { decode, encode } from '../../model/entity/values/values.js'
import type { RunSchemas } from '../../model/workflow/api/run-schemas.js'
import { buildWith, type WorkflowDefinition } from '../../model/workflow/definitions/definition.js'
import { graphWithDeploy } from '../../model/workflow/graphs/limit-deploys.js'
import { isLargeValue } from '../../model/workflow/rows/large-values.js'
import {
  type BuiltByWorker,
  type BuiltStart,
  type ParseOutcome,
  parseMessage,
  parseOutcomeOf,
  type SentMessage,
} from '../../model/workflow/state/parsing.js'
import { callHandler, logUnhandledRejection } from '../base/call-handler.js'
import { logFieldsOf } from '../base/log-fields.js'
import type { StartToBuild } from '../base/new-runs.js'
import type { AppPorts } from '../base/ports.js'
import { buildFromLargeInput, isStoreFailure } from '../storage/values/large-input.js'
import type { RunValues } from '../storage/values/run-values.js'

export function parseForOwner(
  ports: AppPorts,
  { type, id, task, schemas }: { type: string; id: string; task: string; schemas: RunSchemas },
  messages: readonly SentMessage[],
): Promise<ParseOutcome[]> {
  const outcomes = messages.map((message) => {
    // The copy shows at once if the parsed value cannot be sent.
    const parse = () => decode<ParseOutcome>(encode({ reply: parseMessage(type, schemas, message) }))
    return callSchema(ports, { type, id, task }, parse).catch(parseOutcomeOf)
  })
  return Promise.all(outcomes)
}

/** @throws HoldfastError if the store has failed, and the start should be retried. */
export async function buildForOwner(
  {
    ports,
    values,
    deploy,
  }: { readonly ports: AppPorts; readonly values: RunValues; readonly deploy: Deploy | undefined },
  { type, id, task, code }: { type: string; id: string; task: string; code: WorkflowDefinition },
  { input, isParsed, keepsRulesOf09 = false, child, messages }: StartToBuild,
): Promise<BuiltByWorker> {
  const build = (value: unknown) =>
    callSchema(ports, { type, id, task }, () => {
      const { graph, summarizeInput } = buildWith(code, value, { isParsed })
      const { hash, droppedFields } = summarizeInput()
      return { graph: graphWithDeploy(graph, deploy), inputHash: hash, ...(droppedFields && { droppedFields }) }
    })
  const buildStart = async (): Promise<BuiltStart> => {
    if (!isLargeValue(input)) return { input: undefined, ...(await build(input)) }
    const large = await buildFromLargeInput(values, { type, id, reference: input, child, keepsRulesOf09 }, build)
    return { input: large.input, ...large.built }
  }
  let outcome: ParseOutcome
  try {
    outcome = { reply: await buildStart() }
  } catch (error) {
    if (isStoreFailure(error)) throw error
    outcome = parseOutcomeOf(error)
  }
  const parsed = await parseForOwner(ports, { type, id, task, schemas: code.runSchemas }, messages)
  return { outcome, messages: messages.map((sent, at) => ({ sent, outcome: parsed[at]! })) }
}

function callSchema<T>(ports: AppPorts, job: { type: string; id: string; task: string }, action: () => T): Promise<T> {
  const description = `a schema of ${job.task}`
  const onUnhandledRejection = (error: unknown) => logUnhandledRejection(ports.logger, description, error)
  return callHandler(ports, { description, timeoutMs: 0, logFields: logFieldsOf(job), onUnhandledRejection }, action)
}
