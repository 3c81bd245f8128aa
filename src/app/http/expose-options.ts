/**
 * The types of the options of `expose()`, which makes parts of an entity type or workflow available to HTTP clients.
 */

import type { Priority } from '../model/limit/types.js'
import type { IdReuse, Labels } from '../model/workflow/api/types.js'
import type { AccessRule, HttpAccess, RunOperation } from './rules.js'

/** The parts of an entity type to serve. By default, none is served. */
export interface ExposedEntityParts<
  Command extends string = string,
  View extends string = string,
  LiveView extends string = string,
  HasInput extends boolean = boolean,
> {
  /** Served as `POST /type/id/command`. */
  readonly commands?: readonly Command[] | undefined
  /** Served as `GET /type/id/view`. */
  readonly views?: readonly View[] | undefined
  /** The live views that sockets may watch, and whether named callers may set inputs. @experimental */
  readonly live?:
    | { readonly views?: readonly LiveView[] | undefined; readonly input?: HasInput | undefined }
    | undefined
}

/** The parts of an entity type to serve, and who may use them. */
export interface ExposeEntityOptions extends ExposedEntityParts {
  /** Who may use these parts, and with which ids. To give other parts another rule, expose the type again. */
  readonly authorize: AccessRule
}

/** The parts of a workflow or function to serve under `/-/runs/name`, and who may use them. */
export interface ExposeWorkflowOptions<
  Signal extends string = string,
  Operation extends RunOperation = RunOperation,
  Update extends string = string,
  Published extends string = string,
  Access = HttpAccess,
  StartAccess = HttpAccess,
> {
  /**
   * Who may use these parts. For runs, this rule only narrows: whatever it says, a run is open only to its owner, who is the caller
   * that has started it, or the `owner` that your own code has passed. The run of an anonymous client is open to whoever
   * knows its id.
   */
  readonly authorize: AccessRule<Access>
  /**
   * Who may use a run that is not their own, including one without an owner. They must pass `authorize` too.
   * @defaultValue nobody
   */
  readonly sharedWith?: AccessRule<Access> | undefined
  /**
   * Decides whether a client may start a run under an id that it has chosen, as a start with a signal always does. The
   * run is then that client's, so accept only ids that nobody else needs, as in `({ caller, id }) => id === caller`.
   * @defaultValue clients cannot choose ids
   */
  readonly authorizeId?: ((start: StartAccess) => boolean | Promise<boolean>) | undefined
  /**
   * What clients may do with runs. `list`, `override`, `complete` and `restart` are only for users of the cluster, at a
   * gateway with TLS and without `authenticate`.
   * @defaultValue none if you list `signals`, `updates` or `published`, and otherwise `['start', 'result']`
   */
  readonly operations?: readonly Operation[] | undefined
  /**
   * The signals that clients may send, which the workflow must declare. With the operation `start` and `authorizeId`, they
   * may also send one together with a start.
   * @defaultValue none
   */
  readonly signals?: readonly Signal[] | undefined
  /**
   * The updates that clients may send, which the workflow must declare. They get the handler's answer, or its
   * `RejectedError`.
   * @defaultValue none
   */
  readonly updates?: readonly Update[] | undefined
  /**
   * The values of `ctx.publish` that clients may query and watch.
   * @defaultValue none
   */
  readonly published?: readonly Published[] | undefined
  /**
   * Whether a client that starts an id of its own again replaces the run that has ended. Clients cannot choose it. A
   * `PUT` is then safe to repeat only with an `Idempotency-Key`.
   * @defaultValue `'never'`
   */
  readonly reuseId?: IdReuse | undefined
  /**
   * The priority of the runs that clients start. Clients cannot choose it, and their fairness key is their name.
   * @defaultValue 3
   */
  readonly priority?: Priority | undefined
  /**
   * Returns the labels of a run that a client starts, once `authorize` has accepted its id and input. Clients cannot pass
   * labels. If this throws, or a value is missing, no run starts.
   * @defaultValue no labels
   */
  readonly labels?: ((start: StartAccess) => Labels | Promise<Labels>) | undefined
}
