/** The game that both systems run. Every player moves in every tick, so every tick changes all positions. */

export const TICKS_PER_SECOND = 20
export const ROOM_PLAYERS = 8
/** Idle sockets wait in lobbies of this size. */
export const LOBBY_PLAYERS = 100
const FIELD_SIZE = 1_000

export interface Input {
  readonly dx: number
  readonly dy: number
  /** Counts the player's inputs. */
  readonly sequence: number
  /** Counts the player's goals, which are the only durable thing in the game. */
  readonly goals: number
}

export interface Player {
  x: number
  y: number
  /** That of the last input applied, by which a bot sees when its input has reached the screen. */
  sequence: number
}

export function newPlayer(): Player {
  return { x: FIELD_SIZE / 2, y: FIELD_SIZE / 2, sequence: 0 }
}

export function move(player: Player, { dx, dy, sequence }: Input): void {
  player.x = (player.x + dx + FIELD_SIZE) % FIELD_SIZE
  player.y = (player.y + dy + FIELD_SIZE) % FIELD_SIZE
  player.sequence = sequence
}
