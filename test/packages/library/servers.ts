import { createApp } from 'holdfast/app'
import { simulate, startLocalCluster, testEntity } from 'holdfast-server/testing'
import config from './app.js'
import { Room } from './definitions.js'
import { db } from './store.js'

export const app = await createApp(db, { name: 'rooms', entities: [Room] })
export const api = app.httpHandler({ expose: config.expose })
export const room = testEntity(Room)
export const { call, live } = room
export const simulation = simulate({ seed: 1 })
export const startCluster = () => startLocalCluster()
