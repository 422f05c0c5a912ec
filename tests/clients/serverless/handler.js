// Two functions as they would run on AWS. Each appends its records to a file.

import { appendFileSync, existsSync, writeFileSync } from "node:fs";

function describe({ Records }) {
  return Records.map((record) => `${record.eventName} ${record.dynamodb.Keys.id.S}\n`).join("");
}

export async function invoice(event) {
  appendFileSync("invoiced", describe(event));
}

export async function audit(event) {
  const records = describe(event);
  if (records.includes("throw") && !existsSync("thrown")) {
    writeFileSync("thrown", "");
    throw new Error("the first attempt fails");
  }
  appendFileSync("audited", records);
}
