import { parseDuration } from '../common/base/parse-duration.js'
import { clientError, expectOnlyOptions } from './errors.js'
import { Inputs } from './inputs.js'
import { Lists } from './lists.js'
import { readOutput } from './output.js'
import type { ClientPorts } from './ports.js'
import type { RequestFields } from './protocol.js'
import { Requests } from './requests.js'
import type {
  Client,
  ClientOptions,
  RemoteOutputOptions,
  RemoteStartOptions,
  RemoteWatchOptions,
  UntypedConfig,
} from './types.js'
import { toJson } from './values.js'
import { STORE_OF } from './view-store.js'
import { Views } from './views.js'

/** The server accepts a key for two minutes. */
const TIMEOUT_MS_MAX = 60_000

/** The names by which `await`, `JSON.stringify`, React and Vue probe an object. Any other name may be a command. */
const PROBE = /^(then$|toJSON$|__|\W)/

/** What the handles of one client share. */
interface ClientContext {
  readonly requests: Requests
  readonly views: Views
  readonly inputs: Inputs
  readonly timeoutMs: number
}

type Address = Pick<RequestFields, 'type' | 'id'>

/** Implements `connect`, on any ports. */
export function createClient<Config = UntypedConfig>(ports: ClientPorts, options: ClientOptions = {}): Client<Config> {
  const { token, timeout = '10s' } = options
  const timeoutMs = parseDuration(timeout)
  if (!(timeoutMs >= 1 && timeoutMs <= TIMEOUT_MS_MAX))
    throw clientError('INVALID_ARGUMENT', `timeout is ${timeout}; expected a duration of at most '1m'`)
  if (token !== undefined && typeof token !== 'function')
    throw clientError('INVALID_ARGUMENT', 'token must be a function that returns the token')
  const requests = new Requests(ports, token)
  const { connection } = requests
  const inputs = new Inputs(requests, ports)
  const context = { requests, views: new Views(requests, inputs), inputs, timeoutMs }
  const query = (fields: RequestFields) => ask(context, fields, { timeoutMs })
  const lists = new Lists({ ...context, clock: ports.clock, query })
  connection.onCallerEnded = (error) => {
    context.views.dropValues(error)
    inputs.restartFailed()
  }
  const client = {
    get status() {
      return connection.status
    },
    get caller() {
      return connection.caller
    },
    nowMs: () => connection.nowMs(),
    onStatus(listener: () => void) {
      connection.statusListeners.add(listener)
      return () => void connection.statusListeners.delete(listener)
    },
    entity(type: string, id: string, ...extra: unknown[]) {
      expectOnlyOptions('entity(type, id)', extra)
      return entityHandle(context, { type, id })
    },
    lists(type: string, ...extra: unknown[]) {
      expectOnlyOptions('lists(type)', extra)
      const target = { op: 'watchList', type }
      return {
        ...watchMethods(context, target),
        query: (name: string, ...body: unknown[]) => query({ op: 'queryList', type, name, body }),
        async loadMore(list: string | unknown[], ...extra: unknown[]) {
          expectOnlyOptions('loadMore([list, ...args])', extra)
          return lists.loadMore(watchFieldsOf(target, list))
        },
        sync: () => lists.sync(type),
      }
    },
    getRun(type: string, id: string, ...extra: unknown[]) {
      expectOnlyOptions('getRun(workflow, id)', extra)
      return runHandle(context, { type, id })
    },
    async start(type: string, input?: unknown, ...rest: [RemoteStartOptions?]) {
      expectOnlyOptions('start(workflow, input)', rest, 'id', 'withSignal')
      const { id, withSignal: signal } = rest[0] ?? {}
      expectOnlyOptions('withSignal', [signal], 'name', 'data')
      if (signal && id === undefined) throw clientError('INVALID_ARGUMENT', 'withSignal needs the option id')
      const fields = signal
        ? { op: 'signalWithStart', name: signal.name, body: { input, data: signal.data } }
        : { op: 'start', body: input }
      const address = { type, id: (await change(context, { ...fields, type, id })) as string }
      context.views.restartRun(address)
      return runHandle(context, address)
    },
    reconnect: () => connection.reconnect(),
    close: () => requests.close(),
  }
  return client as unknown as Client<Config>
}

function entityHandle(context: ClientContext, address: Address): object {
  const { timeoutMs } = context
  const command =
    (name: string) =>
    (...body: unknown[]) =>
      change(context, { op: 'call', ...address, name, body })
  const methods = {
    ...watchMethods(context, { op: 'watch', ...address }),
    query: (name: string, ...body: unknown[]) => ask(context, { op: 'query', ...address, name, body }, { timeoutMs }),
    // An entity may also have a command of this name.
    live: Object.assign(command('live'), {
      ...watchMethods(context, { op: 'live', ...address }),
      setInput(value: unknown, ...rest: [RemoteWatchOptions?]) {
        expectOnlyOptions('setInput(value)', rest, 'onError')
        context.inputs.set(address, value, ...rest)
      },
    }),
  }
  return new Proxy(methods, {
    get(target, name) {
      if (typeof name === 'symbol' || name in target || PROBE.test(name)) return Reflect.get(target, name)
      return command(name)
    },
  })
}

function watchFieldsOf(target: RequestFields, view: string | unknown[]): RequestFields {
  const [name, ...args] = typeof view === 'string' ? [view] : view
  return { ...target, name: name as string, body: toJson(args) }
}

function watchMethods({ views }: ClientContext, target: RequestFields): object {
  return {
    watch(view: string, onValue: () => void, ...rest: [RemoteWatchOptions?]) {
      expectOnlyOptions('watch([view, ...args], onValue)', rest, 'onError')
      return views.watch(watchFieldsOf(target, view), onValue, ...rest)
    },
    [STORE_OF]: (view: string) => views.storeOf(watchFieldsOf(target, view)),
  }
}

function runHandle(context: ClientContext, address: Address): object {
  return {
    workflow: address.type,
    id: address.id,
    async result(...rest: [{ signal?: AbortSignal }?]) {
      expectOnlyOptions('result()', rest, 'signal')
      return ask(context, { op: 'result', ...address }, { signal: rest[0]?.signal })
    },
    output: (options?: RemoteOutputOptions) => readOutput(context.requests, address, options),
    ...watchMethods(context, { op: 'watchRun', ...address }),
    query: (name: string, ...body: unknown[]) =>
      ask(context, { op: 'queryRun', ...address, name, body }, { timeoutMs: context.timeoutMs }),
    async signal(name: string, body: unknown, ...rest: [{ question?: string }?]) {
      expectOnlyOptions('signal(name, data)', rest, 'question')
      return change(context, { op: 'signal', ...address, name, body, ...rest[0] })
    },
    async update(name: string, body: unknown, ...extra: unknown[]) {
      expectOnlyOptions('update(name, data)', extra)
      return change(context, { op: 'update', ...address, name, body })
    },
    cancel: () => change(context, { op: 'cancel', ...address }),
  }
}

function change(context: ClientContext, fields: RequestFields): Promise<unknown> {
  return ask(context, fields, { isWrite: true, timeoutMs: context.timeoutMs })
}

/** Makes a request that has one reply. Its body is copied at once, so that every attempt sends the same. */
function ask(
  { requests }: ClientContext,
  fields: RequestFields,
  { signal, ...options }: { isWrite?: boolean; timeoutMs?: number; signal?: AbortSignal | undefined },
): Promise<unknown> {
  let onAbort = () => {}
  const reply = new Promise((onReply, onError) => {
    signal?.throwIfAborted()
    const encoded = { ...fields, body: toJson(fields.body) }
    const stop = requests.add({ ...options, fields: () => encoded, onReply, onError })
    onAbort = () => {
      stop()
      onError(signal!.reason)
    }
    signal?.addEventListener('abort', onAbort)
  })
  return reply.finally(() => signal?.removeEventListener('abort', onAbort))
}
