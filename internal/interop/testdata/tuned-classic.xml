<!-- A Classic that limits each destination to 1 MB of memory, as its configuration did until 5.8. Tests add the connector. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
    http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" schedulerSupport="true">
    <destinationInterceptors>
      <virtualDestinationInterceptor>
        <virtualDestinations>
          <virtualTopic name="VirtualTopic.>"/>
          <compositeQueue name="composite">
            <forwardTo><queue physicalName="unlimited.part"/><queue physicalName="limited.part"/></forwardTo>
          </compositeQueue>
        </virtualDestinations>
      </virtualDestinationInterceptor>
    </destinationInterceptors>
    <destinationPolicy>
      <policyMap>
        <policyEntries>
          <policyEntry queue=">" producerFlowControl="true" memoryLimit="1mb"/>
          <policyEntry topic=">" producerFlowControl="true" memoryLimit="1mb">
            <pendingSubscriberPolicy><vmCursor/></pendingSubscriberPolicy>
          </policyEntry>
          <policyEntry queue="unlimited.>"/>
          <policyEntry queue="Consumer.unlimited.>"/>
          <policyEntry topic="unlimited.>"/>
          <policyEntry tempQueue="true" memoryLimit="1mb"/>
        </policyEntries>
      </policyMap>
    </destinationPolicy>
    <transportConnectors>
    </transportConnectors>
  </broker>
</beans>
