import type { App } from '../../app/model/app-types.js'
import type { Holdfast } from '../../client/types.js'

export interface ConsolePorts {
  readonly db: Holdfast
  /** Connects to an app without hosting anything. */
  open(app: string, db: Holdfast): Promise<App>
}
