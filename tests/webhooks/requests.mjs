// Reads a JSON list of events, and prints the request that each vendor's library signs or builds for it.
import { readFileSync } from "node:fs";

import { sign } from "@octokit/webhooks-methods";
import { getHmac } from "@shopify/shopify-api/test-helpers";
import { CloudEvent, HTTP } from "cloudevents";
import { Webhook } from "standardwebhooks";
import Stripe from "stripe";

const JSON_TYPE = { "Content-Type": "application/json" };
const FORM_TYPE = { "Content-Type": "application/x-www-form-urlencoded" };

const BUILDERS = {
  stripe({ id, type, data, secret, time }) {
    const body = JSON.stringify({ id, object: "event", data, type }, null, 2);
    const timestamp = time.getTime() / 1000;
    const signature = Stripe.webhooks.generateTestHeaderString({ payload: body, secret, timestamp });
    return { body, headers: { ...JSON_TYPE, "Stripe-Signature": signature } };
  },
  async github({ id, type, data, secret, form }) {
    const payload = JSON.stringify(data);
    const body = form ? new URLSearchParams({ payload }).toString() : payload;
    const signature = await sign(secret, body);
    return { body, headers: { ...(form ? FORM_TYPE : JSON_TYPE), "X-Hub-Signature-256": signature, "X-GitHub-Delivery": id, "X-GitHub-Event": type } };
  },
  shopify({ id, type, data, secret, prefix = "X-Shopify" }) {
    const body = JSON.stringify(data);
    const headers = { [`${prefix}-Hmac-Sha256`]: getHmac(body, secret), [`${prefix}-Webhook-Id`]: id, [`${prefix}-Topic`]: type };
    return { body, headers: { ...JSON_TYPE, ...headers } };
  },
  standard({ id, type, data, secret, time, prefix = "webhook" }) {
    const body = JSON.stringify({ type, data });
    const headers = {
      [`${prefix}-id`]: id,
      [`${prefix}-timestamp`]: String(Math.floor(time.getTime() / 1000)),
      [`${prefix}-signature`]: new Webhook(secret).sign(id, time, body),
    };
    return { body, headers: { ...JSON_TYPE, ...headers } };
  },
  cloudevents({ id, type, data }) {
    return HTTP.binary(new CloudEvent({ id, type, data, source: "/shop" }));
  },
};

const requests = [];
for (const event of JSON.parse(readFileSync(0, "utf8"))) {
  const time = new Date(Date.now() - 1000 * (event.age ?? 0));
  requests.push(await BUILDERS[event.vendor]({ ...event, time }));
}
console.log(JSON.stringify(requests));
