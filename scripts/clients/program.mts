// Uses the API through the types that run.sh generates. Arguments: the URL of the API, and the operator's token.

import createClient from "openapi-fetch";
import type { paths } from "./vedette.mjs";

declare const process: { argv: string[] };

const [baseUrl, token] = process.argv.slice(2);
const client = createClient<paths>({ baseUrl, headers: { Authorization: `Bearer ${token}` } });
const address = "ben@vedette.test";

function expect<Value>(actual: Value, expected: NoInfer<Value>): void {
  if (actual !== expected) throw new Error(`expected ${expected}, got ${actual}`);
}

async function checkPeople(): Promise<void> {
  const params = { path: { address } };
  expect((await client.GET("/v1/people/{address}", { params })).error?.code, "not_found");

  await client.POST("/v1/people", { body: { address, name: "Ben Ott", sip_password: "s3cret-of-ben" } });
  await client.PATCH("/v1/people/{address}", { params, body: { role: "administrator" } });

  const { data } = await client.GET("/v1/people/{address}", { params });
  expect(data?.name, "Ben Ott");
  expect(data?.role, "administrator");
}

async function checkCallRules(): Promise<void> {
  const params = { path: { uri: address } };
  await client.PUT("/v1/call-rules/{uri}", { params, body: { forward: { default: { busy: [{ to: "201" }] } } } });

  const { data, response } = await client.GET("/v1/call-rules/{uri}", { params });
  expect(data?.forward?.default.busy?.[0].to, "201");

  const ifUnchanged = { ...params, header: { "If-Match": response.headers.get("ETag") ?? "" } };
  const changed = await client.PUT("/v1/call-rules/{uri}", { params: ifUnchanged, body: { ...data, busy_in_call: true } });
  expect(changed.data?.busy_in_call, true);
  const stale = await client.DELETE("/v1/call-rules/{uri}", { params: ifUnchanged });
  expect(stale.error?.code, "precondition_failed");
}

async function checkCalendars(): Promise<void> {
  const params = { path: { uri: address } };
  // The URL leads to the server under test, so that no other host is contacted.
  const url = `${baseUrl}/ben.ics`;
  await client.PUT("/v1/calendars/{uri}", { params, body: { url, owner: ["ben@example.com"] } });

  const { data } = await client.GET("/v1/calendars/{uri}", { params });
  expect(data?.url, url);
  expect(data?.owner?.[0], "ben@example.com");
}

await checkPeople();
await checkCallRules();
await checkCalendars();
console.log("the TypeScript client has written and read a person, call rules and a calendar");
