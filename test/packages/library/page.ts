import { connect, preloadView } from 'holdfast/browser'
import type config from './app.js'

export const client = connect<typeof config>()
export const room = client.entity('room', 'a')
export const live = room.live
export const rooms = client.lists('room')
export const firstPage = () => rooms.query('byTopic', 'a')
export const run = client.getRun('review', 'a')
export const start = () => client.start('square', 2)
export const preload = () => preloadView(room, 'all', { url: '/' })

export const untyped = connect()
export const untypedRoom = untyped.entity('room', 'a')
export const untypedRooms = untyped.lists('room')
export const untypedRun = untyped.getRun('review', 'a')
