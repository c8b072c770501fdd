package main

import (
	"net/http"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/region/pipeline/warehouse"
)

func enableIntegrationCommand() *cobra.Command {
	var endpoint string
	cmd := &cobra.Command{
		Use:   "enable NAME",
		Short: "Start an integration that was restored with a lost region",
		Long: `Takes over the target table of the lost region's integration and reloads it. Readers see the old
rows until the load is complete. Do not use it while the original region still writes that table.`,
		Example: `  roundtable integration enable orders`,
		Args:    integrationName,
		RunE: func(cmd *cobra.Command, args []string) error {
			var d warehouse.Description
			if err := read(cmd.Context(), http.MethodPost, endpoint, integrationPath(args[0])+"/enable", &d); err != nil {
				return err
			}
			return printOutcome(cmd, d, "Enabled integration %s. Loading table %s into %s of warehouse %s.", d.Name, d.Table, d.Target, d.Warehouse)
		},
	}
	endpointFlag(cmd, &endpoint)
	jsonFlag(cmd)
	return cmd
}
