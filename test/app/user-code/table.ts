/**
 * Every place where user code runs, against every way in which it misbehaves (`misbehaviours.ts`). The promise is that
 * the user gets the right value or an error, and that other users are unharmed. CONTRIBUTING.md says how to add a row.
 */
import type { Place } from './place.js'
import { consumerHandler } from './places/consumer.js'
import { deployHook } from './places/deploy-hook.js'
import { command, commandReply, message, onRejected, reducer, timer, view } from './places/entity-handlers.js'
import { initialState, migration } from './places/entity-loading.js'
import { authenticate, authorize, fetchRoute, route } from './places/http.js'
import { listPrefix, runLabels } from './places/lists.js'
import { inputSchema, liveInitialState, liveView, tick } from './places/live.js'
import { onConnect, onDisconnect } from './places/presence.js'
import { schema, schemaOverHttp } from './places/schema.js'
import { stopHook } from './places/stop-hook.js'
import { tableMigration, tableUpdate, transactionCallback } from './places/store.js'
import { transactionStep } from './places/transaction-step.js'
import {
  builder,
  compensation,
  durableFunction,
  inlineStep,
  isolatedTask,
  limitFunction,
  queueFunction,
  singleTaskFunction,
  taskHandler,
} from './places/workflow.js'

export const TABLE: readonly Place[] = [
  command,
  commandReply,
  message,
  reducer,
  view,
  timer,
  onRejected,
  onConnect,
  onDisconnect,
  tick,
  liveInitialState,
  liveView,
  inputSchema,
  initialState,
  migration,
  schema,
  schemaOverHttp,
  builder,
  limitFunction,
  queueFunction,
  taskHandler,
  isolatedTask,
  compensation,
  singleTaskFunction,
  durableFunction,
  inlineStep,
  consumerHandler,
  authenticate,
  authorize,
  listPrefix,
  runLabels,
  route,
  fetchRoute,
  transactionCallback,
  transactionStep,
  tableUpdate,
  tableMigration,
  deployHook,
  stopHook,
]
