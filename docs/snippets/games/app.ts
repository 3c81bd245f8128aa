import { defineApp, expose, type HttpAccess } from 'holdfast/app'
import { Matchmaker } from './matchmaker.js'
import { Room } from './room.js'

export { Matchmaker, Room }

const isPlayer = ({ caller }: HttpAccess) => caller !== null

export default defineApp({
  // A real app would verify the token, and not take it for the name.
  authenticate: (request) => request.headers.get('authorization')?.slice('Bearer '.length) ?? null,
  expose: [
    expose(Matchmaker, { commands: ['find'], authorize: (access) => isPlayer(access) && access.id === 'casual' }),
    expose(Room, {
      commands: ['create', 'join', 'deal'],
      views: ['players', 'hand'],
      live: { views: ['moods'], input: true },
      authorize: isPlayer,
    }),
  ],
})
